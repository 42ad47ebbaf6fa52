//go:build integration

// Package deploy holds unit, image and compose file of docs/operating to what they
// promise: the static binary runs where there is nothing else, and the flags that
// they give are flags of serve. It cannot build the image: that takes a
// container engine and a network. It also holds docs/troubleshooting.md to the
// messages that the binary prints, and brokers to the memory that a control group
// leaves them.
package deploy

import (
	"bufio"
	"debug/elf"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/node"
)

// The binary of "make static" is the whole of an image: it serves in a root
// that holds it and an empty directory.
func TestScratch(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	binary := filepath.Join(root, "barnabas")
	build(t, binary)
	f, err := elf.Open(binary)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP {
			t.Error("it needs a dynamic linker")
		}
	}
	if err := os.Mkdir(filepath.Join(root, "data"), 0o755); err != nil {
		t.Fatal(err)
	}
	args := append(imageCommand(t), "--listen", "127.0.0.1:0", "--http", "off") // The last of a flag counts.
	cmd, out := inRoot(t, root, nil, args...)
	address := ready(t, out)
	client := exec.Command(binary, "topic", "create", "letters", "--brokers", address)
	if said, err := client.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, said)
	}
	_ = cmd.Process.Signal(syscall.SIGTERM)
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(filepath.Join(root, "data", "letters-0")); err != nil {
		t.Error(err)
	}
}

// inRoot starts a program in a directory that is its whole file system. Its standard
// output is returned, its errors go to said.
func inRoot(t *testing.T, root string, said io.Writer, args ...string) (*exec.Cmd, io.Reader) {
	t.Helper()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Path, cmd.Dir, cmd.Env, cmd.Stderr = args[0], "/", []string{}, said
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Chroot: root, Cloneflags: syscall.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: 65532, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: 65532, HostID: os.Getgid(), Size: 1}},
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.EINVAL) {
		node.Missing(t, "leave to make user namespaces ("+err.Error()+")")
	} else if err != nil {
		t.Fatal(err)
	}
	return cmd, out
}

// build does what "make static" does, without writing into the tree.
func build(t *testing.T, binary string) {
	t.Helper()
	line := regexp.MustCompile(`(?m)^static:\n\t@CGO_ENABLED=0 \$\(GO\) (build .*) -o barnabas (\S+)$`).FindStringSubmatch(read(t, "Makefile"))
	if line == nil {
		t.Fatal("the Makefile has no target static, or another one")
	}
	args := append(words(line[1]), "-o", binary, line[2])
	cmd := exec.Command("go", args...)
	cmd.Dir, cmd.Env = "../..", append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func ready(t *testing.T, out io.Reader) string {
	t.Helper()
	found := make(chan string, 1)
	go func() {
		defer close(found)
		for s := bufio.NewScanner(out); s.Scan(); {
			if m := regexp.MustCompile(`ready on (\S+)`).FindStringSubmatch(s.Text()); m != nil {
				found <- m[1]
			}
		}
	}()
	select {
	case address, ok := <-found:
		if !ok {
			t.Fatal("the broker ended")
		}
		return address
	case <-time.After(time.Minute):
		t.Fatal("the broker is not ready")
		return ""
	}
}

// imageCommand is what the image runs, with its defaults.
func imageCommand(t *testing.T) []string {
	t.Helper()
	var all []string
	for _, instruction := range []string{"ENTRYPOINT", "CMD"} {
		m := regexp.MustCompile(`(?m)^` + instruction + ` (\[.*\])$`).FindStringSubmatch(read(t, "deploy/Containerfile"))
		if m == nil {
			t.Fatalf("the image has no %s", instruction)
		}
		var part []string
		if err := json.Unmarshal([]byte(m[1]), &part); err != nil {
			t.Fatal(err)
		}
		all = append(all, part...)
	}
	return all
}

// Flags of the unit and of the image are flags of serve.
func TestFlags(t *testing.T) {
	t.Parallel()
	help := exec.Command("go", "run", "./cmd/barnabas", "serve", "--help")
	help.Dir = "../.."
	out, err := help.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	start := regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindStringSubmatch(read(t, "deploy/barnabas.service"))
	if start == nil {
		t.Fatal("the unit starts nothing")
	}
	for _, command := range [][]string{strings.Fields(start[1]), imageCommand(t), composeCommand(t)} {
		if filepath.Base(command[0]) != "barnabas" || command[1] != "serve" {
			t.Errorf("%q does not serve", command)
		}
		for _, w := range command[2:] {
			if strings.HasPrefix(w, "-") && !strings.Contains(string(out), w+" ") {
				t.Errorf("serve has no %s", w)
			}
		}
	}
}

// After a mistake in its configuration the unit leaves the broker down. After a panic,
// which Go's runtime ends as it ends a process that gets SIGQUIT, it does not.
func TestUnitRestarts(t *testing.T) {
	t.Parallel()
	unit := read(t, "deploy/barnabas.service")
	staysDown := regexp.MustCompile(`(?m)^RestartPreventExitStatus=(\d+)$`).FindStringSubmatch(unit)
	environment := regexp.MustCompile(`(?m)^Environment=(\S+)$`).FindStringSubmatch(unit)
	if staysDown == nil || environment == nil {
		t.Fatal("the unit says no status after which it leaves the broker down, or has no environment")
	}
	binary := node.Binary(t)
	f := func(want bool, end func(*os.Process), args ...string) {
		t.Helper()
		// A core file would come from it, too.
		cmd := exec.Command("sh", append([]string{"-c", `ulimit -c 0; exec "$@"`, "sh", binary, "serve", "--data-dir", t.TempDir(), "--http", "off"}, args...)...)
		cmd.Env = append(os.Environ(), environment[1])
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		if end != nil {
			ready(t, out)
			end(cmd.Process)
		}
		_ = cmd.Wait()
		if got := strconv.Itoa(cmd.ProcessState.ExitCode()) == staysDown[1]; got != want {
			t.Errorf("%q: %v: it stays down: %v", args, cmd.ProcessState, got)
		}
	}
	f(true, nil, "-o", "num.partitions=many")
	f(false, func(p *os.Process) { _ = p.Signal(syscall.SIGQUIT) }, "--listen", "127.0.0.1:0")
}

func read(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("../..", file))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// words cuts a command as a shell does, as far as the Makefile needs it.
func words(s string) (out []string) {
	for _, w := range regexp.MustCompile(`'[^']*'|\S+`).FindAllString(s, -1) {
		out = append(out, strings.Trim(w, "'"))
	}
	return out
}
