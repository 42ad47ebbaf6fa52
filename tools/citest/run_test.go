//go:build linux

// Package citest tests the verdicts of .ci/run, with scripts in place of the stages' commands.
package citest

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// clone is a repository that has only .ci/run.
type clone struct {
	t   *testing.T
	dir string
}

// newClone replaces make with the branches of a shell's case statement over the target. Other targets succeed.
func newClone(t *testing.T, targets string) clone {
	t.Parallel()
	script, err := os.ReadFile("../../.ci/run")
	must(t, err)
	c := clone{t, filepath.Join(t.TempDir(), "my clone")}
	c.write("run.source", string(script))
	c.write(".gitignore", "/bin/\n")
	c.write("bin/make.source", "#!/bin/sh\ncase $3 in\n"+targets+"\nesac\n")
	// A file that this process has written could be open in another test's child, and would then fail to execute.
	c.shell(`git init -q && install -D run.source .ci/run && install bin/make.source bin/make && ln -s /bin/false bin/renice`)
	return c
}

func (c clone) write(name, content string) {
	file := filepath.Join(c.dir, name)
	must(c.t, errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(content), 0o644)))
}

func (c clone) command(line string) *exec.Cmd {
	cmd := exec.Command("sh", "-c", line)
	cmd.Dir, cmd.Env = c.dir, append(os.Environ(), "PATH="+filepath.Join(c.dir, "bin")+":"+os.Getenv("PATH"))
	return cmd
}

func (c clone) shell(line string) {
	c.t.Helper()
	if out, err := c.command(line).CombinedOutput(); err != nil {
		c.t.Fatalf("%s: %v\n%s", line, err, out)
	}
}

// expect runs some stages, and checks the exit code and the end of the output.
func (c clone) expect(stages string, code int, end string) (output string) {
	c.t.Helper()
	cmd := c.command(".ci/run " + stages)
	out, _ := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.HasSuffix(string(out), end) {
		c.t.Errorf(".ci/run %s: %v, want code %d and the end %q:\n%s", stages, cmd.ProcessState, code, end, out)
	}
	return string(out)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func repeat(stages string) string { return "To repeat what failed:\n\n    .ci/run " + stages + "\n" }

func TestQuickFailureEndsTheRun(t *testing.T) {
	c := newClone(t, "tidy) exit 1;;")
	if out := c.expect("vet tidy types fmt", 1, "No later stage has run. "+repeat("tidy")); strings.Contains(out, "types") || strings.Contains(out, "vet") {
		t.Errorf("a later stage ran:\n%s", out)
	}
}

// The clone's renice always fails, as it does in a run that already has a low priority.
func TestLaterStagesRunAfterAFailure(t *testing.T) {
	c := newClone(t, "vet|race-rest) echo found; exit 1;;")
	c.expect("vet staticcheck race-rest actionlint", 1, repeat("vet race-rest"))
	c.expect("actionlint", 0, "")
	c.shell("grep -x found bin/ci-logs/vet.log")
}

func TestStageWithoutVerdictFails(t *testing.T) {
	// The parent of the stage's subshell is the job that was to run race-build next.
	c := newClone(t, "race-simulated) read -r _ _ _ job _ </proc/$PPID/stat; kill -9 $job;;")
	c.expect("race-simulated race-build race-rest", 1, repeat("race-simulated race-build"))
}

func TestSecondRunIsRejected(t *testing.T) {
	c := newClone(t, "conventions) read -r _; exit 1;;")
	first := c.command(".ci/run fmt conventions")
	release, err := first.StdinPipe()
	must(t, err)
	out, err := first.StdoutPipe()
	must(t, errors.Join(err, first.Start()))
	_, err = bufio.NewReader(out).ReadByte() // The first verdict shows that it has the lock.
	must(t, err)
	c.expect("fmt", 2, "use a second clone.\n")
	must(t, release.Close())
	if rest, _ := io.ReadAll(out); first.Wait() == nil || !strings.HasSuffix(string(rest), repeat("conventions")) {
		t.Errorf("the first run: %v\n%s", first.ProcessState, rest)
	}
}

func TestOnlyNewChangesFailCleanTree(t *testing.T) {
	c := newClone(t, "vet) touch left;;")
	c.expect("clean-tree", 0, "")
	if out := c.expect("vet clean-tree", 1, repeat("clean-tree")); !strings.Contains(out, "changed:\n?? left\nFAILED") {
		t.Errorf("want only the new file:\n%s", out)
	}
}
