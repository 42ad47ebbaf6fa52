package lint

import (
	"go/ast"
	"slices"
)

const lockOrderPackage = Module + "/internal/lib/lockorder"

// checkLocks requires every lock to be ranked in packages that use lock ranks. An unranked lock could be taken in
// any order without a test noticing.
func checkLocks(t *Tree) (found []Finding) {
	for _, p := range t.Packages {
		var files []*File
		for _, f := range p.Files {
			if !f.Test {
				files = append(files, f)
			}
		}
		if !slices.ContainsFunc(files, func(f *File) bool { return slices.Contains(f.imports(), lockOrderPackage) }) {
			continue
		}
		for _, f := range files {
			ast.Inspect(f.AST, func(n ast.Node) bool {
				if s, ok := n.(*ast.SelectorExpr); ok && (s.Sel.Name == "Mutex" || s.Sel.Name == "RWMutex") {
					if of, ok := s.X.(*ast.Ident); ok && of.Name == "sync" {
						found = append(found, Finding{"lock", f.Path, f.line(n), "has a lock without a rank: see internal/lib/lockorder"})
					}
				}
				return true
			})
		}
	}
	return found
}
