//go:build integration

package goclient

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// TestGoPageProgramsRun runs the programs in docs/go.md and checks their stated output.
func TestGoPageProgramsRun(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/go.md")
	if err != nil {
		t.Fatal(err)
	}
	programs := regexp.MustCompile("(?ms)^```go\n// Prints: (.*?)\n(.*?)^```$").FindAllStringSubmatch(string(page), -1)
	if len(programs) != strings.Count(string(page), "```go") || len(programs) == 0 {
		t.Fatal("a program does not say what it prints")
	}
	n := node.Start(t, "auto.create.topics.enable=true")
	for _, p := range programs {
		file := filepath.Join(t.TempDir(), "main.go")
		if err := os.WriteFile(file, []byte(strings.ReplaceAll(p[2], "127.0.0.1:9092", n.Addr)), 0o600); err != nil {
			t.Fatal(err)
		}
		if printed, err := exec.Command("go", "run", file).CombinedOutput(); err != nil || string(printed) != p[1]+"\n" {
			t.Errorf("%v: it printed %q, want %q", err, printed, p[1])
		}
	}
}
