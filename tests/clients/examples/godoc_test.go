//go:build integration

package examples

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// TestClientPackageExamplesRun runs the examples in the client packages' documentation. They cannot start a broker
// themselves, because every user of the client would then download the broker's dependencies. So they name
// localhost:9092 and end in "Prints:" instead of "Output:", and this test compiles them with both replaced.
func TestClientPackageExamplesRun(t *testing.T) {
	for _, dir := range []string{".", "admin", "cluster", "conn", "consume", "produce"} {
		t.Run(dir, func(t *testing.T) {
			program, names := buildExamples(t, filepath.Join(top(t), dir))
			if len(names) == 0 {
				t.Fatal("the package has no examples")
			}
			for _, name := range names {
				broker := node.Start(t, "group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=1")
				run := exec.Command(program, "-test.v", "-test.timeout=2m", "-test.run=^"+name+"$")
				run.Env = append(os.Environ(), "EXAMPLE_BROKER="+broker.Addr)
				if out, err := run.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS: "+name) {
					t.Errorf("%s: %v\n%s", name, err, out)
				}
			}
		})
	}
}

// buildExamples compiles a package's tests with runnable examples, and returns the names of those that need a broker.
func buildExamples(t *testing.T, dir string) (program string, names []string) {
	t.Helper()
	scratch := t.TempDir()
	overlay := map[string]string{}
	replace := func(file, text string) {
		overlay[file] = filepath.Join(scratch, filepath.Base(file))
		must(t, os.WriteFile(overlay[file], []byte(text), 0o644))
	}
	files, err := filepath.Glob(filepath.Join(dir, "*example_test.go"))
	must(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(t, err)
		for _, m := range regexp.MustCompile(`(?m)^func (Example\w*)\(`).FindAllSubmatch(text, -1) {
			names = append(names, string(m[1]))
		}
		replace(file, strings.NewReplacer(`"localhost:9092"`, "exampleBroker", "// Prints:", "// Output:").Replace(string(text)))
		clause := regexp.MustCompile(`(?m)^package .*`).Find(text)
		replace(filepath.Join(dir, "address_test.go"), string(clause)+"\nimport \"os\"\nvar exampleBroker = os.Getenv(\"EXAMPLE_BROKER\")\n")
	}
	list, err := json.Marshal(map[string]any{"Replace": overlay})
	must(t, err)
	must(t, os.WriteFile(filepath.Join(scratch, "overlay.json"), list, 0o644))
	program = filepath.Join(scratch, "examples.test")
	goCommand(t, dir, "test", "-c", node.RankedTags(), "-vet=off", "-ldflags=-w", "-overlay", filepath.Join(scratch, "overlay.json"), "-o", program)
	return program, names
}
