package lint

import (
	"go/ast"
	"go/token"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// linked returns the packages that a package links, each with one that imports it. Those of this module are given by their directory.
func linked(tree *Tree, root string, withTests bool) (importers map[string]string) {
	importers = map[string]string{}
	for queue := []string{root}; len(queue) > 0; queue = queue[1:] {
		dir := queue[0]
		for _, imported := range importsOf(tree.Packages[dir], withTests && dir == root) {
			if own, ok := inModule(imported); ok {
				imported = own
			}
			if _, isKnown := importers[imported]; isKnown || imported == root {
				continue
			}
			importers[imported] = dir
			if tree.Packages[imported] != nil {
				queue = append(queue, imported)
			}
		}
	}
	return importers
}

func importsOf(p *Package, withTests bool) (paths []string) {
	for _, f := range p.Files {
		if withTests || !f.Test {
			paths = append(paths, f.imports()...)
		}
	}
	return paths
}

// forbiddenLinks returns the imports through which a package first reaches a package whose path matches forbidden.
func forbiddenLinks(tree *Tree, root string, withTests bool, forbidden *regexp.Regexp) (found []string) {
	importers := linked(tree, root, withTests)
	for _, imported := range slices.Sorted(maps.Keys(importers)) {
		if by := importers[imported]; forbidden.MatchString(imported) && !forbidden.MatchString(by) {
			found = append(found, by+" imports "+imported)
		}
	}
	return found
}

var (
	tools           = regexp.MustCompile(`^internal/(ops|web|cli)(/|$)`)
	nodes           = regexp.MustCompile(`^internal/(server|node|broker)(/|$)`)
	consoleAndCLI   = regexp.MustCompile(`^internal/(web/console|cli)(/|$)`)
	consoleAndCloud = regexp.MustCompile(`^(internal/web/console|github\.com/(Azure|AzureAD|minio|aws)|cloud\.google\.com)(/|$)`)
)

func loadRepository(t *testing.T) *Tree {
	t.Helper()
	tree, err := repository()
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

// The order of directories does not cover an import that leads through a public package.
func TestNodesLinkNoTools(t *testing.T) {
	for _, link := range forbiddenLinks(loadRepository(t), "internal/broker/embedded", false, tools) {
		t.Errorf("%s: pass it in, or move what both need to internal/private", link)
	}
}

// The order of directories would allow this, because the wiring in internal/web needs both.
func TestOperationsLinkNoNode(t *testing.T) {
	tree := loadRepository(t)
	for dir := range tree.Packages {
		if strings.HasPrefix(dir, "internal/ops/") {
			for _, link := range forbiddenLinks(tree, dir, false, nodes) {
				t.Errorf("%s links a part of a node: %s", dir, link)
			}
		}
	}
}

func TestBarnabastestLinksNeitherTheConsoleNorACloudSDK(t *testing.T) {
	for _, link := range forbiddenLinks(loadRepository(t), "barnabastest", false, consoleAndCloud) {
		t.Errorf("the tests of every user would compile more: %s", link)
	}
}

func TestTestnodeLinksNeitherTheConsoleNorACloudSDK(t *testing.T) {
	for _, link := range forbiddenLinks(loadRepository(t), "internal/test/testnode", false, consoleAndCloud) {
		t.Errorf("every test that starts a node would link more: %s", link)
	}
}

// The go command runs a test again if a package that it links has changed, or a file that it has read.
func TestSimulationsDependOnNeitherTheConsoleNorTheCommands(t *testing.T) {
	tree := loadRepository(t)
	simulated := regexp.MustCompile(`(?m)^SIMULATED\s*=(.*)$`).FindStringSubmatch(read(t, "../../../Makefile"))
	if simulated == nil {
		t.Fatal("the Makefile has no variable SIMULATED")
	}
	for _, dir := range append(strings.Fields(simulated[1]), "internal/dafka/simulation") {
		dir = path.Clean(dir)
		for _, link := range forbiddenLinks(tree, dir, true, consoleAndCLI) {
			t.Errorf("%s: %s", dir, link)
		}
		for _, name := range pathsThatReachTheTools(tree.Packages[dir]) {
			t.Errorf("%s names the path %s", dir, name)
		}
	}
}

// pathsThatReachTheTools returns the relative paths in a package's strings that lead into the console or the commands, or to a
// directory above them.
func pathsThatReachTheTools(p *Package) (found []string) {
	for _, f := range p.Files {
		for n := range ast.Preorder(f.AST) {
			literal, ok := n.(*ast.BasicLit)
			if !ok || literal.Kind != token.STRING {
				continue
			}
			name := strings.Trim(literal.Value, "\"`")
			target := path.Join(p.Dir, name)
			isAbove := slices.Contains([]string{".", "internal", "internal/web"}, target)
			if strings.HasPrefix(name, "../") && (isAbove || consoleAndCLI.MatchString(target)) {
				found = append(found, name)
			}
		}
	}
	return found
}

func TestBoundaryChecksReportViolations(t *testing.T) {
	tree := &Tree{Packages: map[string]*Package{}}
	for name, source := range map[string]string{
		"internal/test/a/a.go":      `import "` + Module + `/b"`,
		"internal/test/a/a_test.go": `import "` + Module + `/internal/cli"; const x, y, z = "../../cli/testdata", "../../../", "../../../docs/go.md"`,
		"b/b.go":                    `import "github.com/minio/minio-go/v7"`,
		"b/b_test.go":               `import "` + Module + `/internal/web/console"`,
	} {
		if err := tree.Add(name, []byte("package p; "+source)); err != nil {
			t.Fatal(err)
		}
	}
	f := func(got []string, want ...string) {
		t.Helper()
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f(forbiddenLinks(tree, "internal/test/a", false, consoleAndCloud), "b imports github.com/minio/minio-go/v7")
	f(forbiddenLinks(tree, "internal/test/a", false, consoleAndCLI))
	f(forbiddenLinks(tree, "internal/test/a", true, consoleAndCLI), "internal/test/a imports internal/cli")
	f(pathsThatReachTheTools(tree.Packages["internal/test/a"]), "../../cli/testdata", "../../../")
}
