//go:build integration

package examples

import (
	"bufio"
	"cmp"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// TestPrograms builds the programs in examples/, runs each, and checks what it prints.
func TestPrograms(t *testing.T) {
	dir, bin := filepath.Join(top(t), "examples"), t.TempDir()
	goCommand(t, dir, "build", node.RankedTags(), "-ldflags=-w", "-o", bin+string(filepath.Separator), "./...")
	readme, err := os.ReadFile(filepath.Join(dir, "README.md"))
	must(t, err)
	brokers := "-brokers=" + node.Start(t, "group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1").Addr
	data := "-dir=" + t.TempDir()

	tested := map[string]bool{}
	for _, step := range []struct {
		program string
		args    []string
		// interrupt means that the program runs until Ctrl-C, and that want is only its last line.
		interrupt bool
		want      string
	}{
		{"producer", []string{brokers}, false, "stored order 0 in partition 0 at offset 0\nstored 1000 more orders"},
		{"consumer", []string{brokers}, true, "partition 0, offset 1000: order 1000"},
		{"worker", []string{brokers}, true, "attempt 1: order 1000"},
		{"service", []string{brokers, "-metrics=127.0.0.1:0"}, true, "shipped order 1000"},
		{"exactlyonce", []string{brokers}, true, "committed 1001 invoices so far"},
		{"sarama", []string{brokers}, false, "offset 0: hello from Sarama"},
		{"embedded", []string{data}, false, "0: program started"},
		{"embedded", []string{data}, false, "0: program started\n1: program started"},
		{"cluster", nil, false, "3 nodes are up\nstopped the leader\n0: before the failover\n1: after the failover"},
		{"dafka", nil, false, "0: hello\n1: world"},
	} {
		lastLine := step.want[strings.LastIndex(step.want, "\n")+1:]
		if !tested[step.program] && !strings.Contains(string(readme), "`"+lastLine+"`") {
			t.Errorf("the README does not say that %s prints %q", step.program, lastLine)
		}
		tested[step.program] = true
		t.Run(step.program, func(t *testing.T) {
			interruptAt := func(lines []string) bool { return step.interrupt && lines[len(lines)-1] == step.want }
			if step.program == "worker" { // A share group has no order.
				interruptAt = func(lines []string) bool { return len(lines) == 1001 }
			}
			lines := runProgram(t, filepath.Join(bin, step.program), step.args, interruptAt)
			if step.program == "service" || step.program == "worker" { // Handlers finish in any order, but a stop leaves no gap before the last order.
				slices.SortFunc(lines, func(a, b string) int { return cmp.Or(len(a)-len(b), cmp.Compare(a, b)) })
				if len(lines) != 1001 {
					t.Errorf("%d orders were shipped, want 1001", len(lines))
				}
			}
			if step.interrupt {
				lines = lines[max(0, len(lines)-1):]
			}
			if got := strings.Join(lines, "\n"); got != step.want {
				t.Errorf("got\n%s\nwant\n%s", got, step.want)
			}
		})
	}
	built, err := os.ReadDir(bin)
	must(t, err)
	for _, program := range built {
		if !tested[program.Name()] {
			t.Errorf("examples/%s has no test", program.Name())
		}
	}
}

// runProgram returns the lines that a program prints, and requires it to succeed. It sends Ctrl-C when the lines
// so far satisfy interruptAt.
func runProgram(t *testing.T, program string, args []string, interruptAt func([]string) bool) (lines []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = t.Output()
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	for s := bufio.NewScanner(stdout); s.Scan(); {
		if lines = append(lines, s.Text()); interruptAt(lines) {
			must(t, cmd.Process.Signal(os.Interrupt))
		}
	}
	must(t, cmd.Wait())
	return lines
}

func TestExampleTestPasses(t *testing.T) {
	if out := goCommand(t, filepath.Join(top(t), "examples"), "test", node.RankedTags(), "-v", "-vet=off", "./testing"); !strings.Contains(out, "--- PASS: TestPlacePublishesOrder") {
		t.Error(out)
	}
}
