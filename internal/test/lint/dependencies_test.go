package lint

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// docs/internals/dependencies.md lists exactly the required modules.
func TestDependenciesAreDocumented(t *testing.T) {
	required := map[string]bool{}
	for _, file := range []string{"../../../go.mod", "../../../tests/go.mod", "../../../examples/go.mod", "../../../tools/go.mod", "../../../tools/release/go.mod", "../../../observe/metrics/go.mod", "../../../observe/traces/go.mod"} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`(?m)^\t(\S+) v\S+$`).FindAllStringSubmatch(string(text), -1) {
			required[m[1]] = true
		}
		_, tools, _ := strings.Cut(string(text), "tool (")
		tools, _, _ = strings.Cut(tools, ")")
		for tool := range strings.FieldsSeq(tools) {
			required[strings.TrimSuffix(tool, "/cmd/staticcheck")] = true
		}
	}
	maps.DeleteFunc(required, func(name string, _ bool) bool { return strings.HasPrefix(name, Module) })
	text, err := os.ReadFile("../../../docs/internals/dependencies.md")
	if err != nil {
		t.Fatal(err)
	}
	var named []string
	for _, row := range regexp.MustCompile(`(?m)^\| ([^|]*) \|`).FindAllStringSubmatch(string(text), -1) {
		for _, name := range regexp.MustCompile(`[\w-]+(\.[\w-]+)+/[\w./-]+`).FindAllString(row[1], -1) {
			named = append(named, name)
			if !required[name] {
				t.Errorf("%s is required by no go.mod", name)
			}
		}
	}
	for name := range required {
		if !slices.ContainsFunc(named, func(n string) bool { return name == n || strings.HasPrefix(name, n+"/pkg/") }) {
			t.Errorf("docs/internals/dependencies.md does not name %s", name)
		}
	}
}
