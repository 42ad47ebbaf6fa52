package lint

import (
	"go/ast"
	"strings"
	"sync"
	"testing"
)

// repository parses the root module once for all tests.
var repository = sync.OnceValues(func() (*Tree, error) { return Load("../../..") })

// The Makefile skips tests by name in all packages, so it would also skip a second test with the same name.
func TestEachSlowTestExistsOnce(t *testing.T) {
	tree, err := repository()
	if err != nil {
		t.Fatal(err)
	}
	files := map[string][]string{}
	for _, p := range tree.Packages {
		for _, f := range p.Files {
			for _, d := range f.AST.Decls {
				if function, ok := d.(*ast.FuncDecl); ok && f.Test {
					files[function.Name.Name] = append(files[function.Name.Name], f.Path)
				}
			}
		}
	}
	for name := range strings.SplitSeq(read(t, "../slow.txt"), "\n") {
		if strings.HasPrefix(name, "Test") && len(files[name]) != 1 {
			t.Errorf("internal/test/slow.txt lists %s, which is declared in %q, want one file", name, files[name])
		}
	}
}
