//go:build integration

// Package packages tests the systemd unit, the image's command, the compose files and the package scripts against the real
// binary. It cannot build the image, which needs a container engine. It also checks that the binary prints the messages in
// docs/troubleshooting.md, and that a broker stays within the memory limit of its cgroup.
package packages

import (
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

	"github.com/barnabas-log/barnabas/tests/harness/node"
	"github.com/barnabas-log/barnabas/tests/harness/process"
)

// The binary of "make static" needs no other file: it serves in a root that has only itself and an empty data directory.
func TestStaticBinaryServesInEmptyRoot(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	binary := filepath.Join(root, "barnabas")
	copyStatic(t, binary)
	f, err := elf.Open(binary)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP {
			t.Error("the binary needs a dynamic linker")
		}
	}
	if err := os.Mkdir(filepath.Join(root, "data"), 0o755); err != nil {
		t.Fatal(err)
	}
	args := append(imageCommand(t), "--listen", "127.0.0.1:0", "--http", "off") // The last occurrence of a flag takes precedence.
	broker := startInRoot(t, root, nil, args...)
	address := awaitReady(t, broker)
	client := exec.Command(binary, "topic", "create", "letters", "--brokers", address)
	if output, err := client.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, output)
	}
	must(t, broker.Stop(time.Minute))
	if _, err := os.Stat(filepath.Join(root, "data", "letters-0")); err != nil {
		t.Error(err)
	}
}

// startInRoot starts a program with a directory as its root.
func startInRoot(t *testing.T, root string, stderr io.Writer, args ...string) *process.Process {
	t.Helper()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Path, cmd.Dir, cmd.Env, cmd.Stderr = args[0], "/", []string{}, stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Chroot: root, Cloneflags: syscall.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: 65532, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: 65532, HostID: os.Getgid(), Size: 1}},
	}
	return start(t, cmd)
}

// copyStatic writes the binary of "make static" to a file.
func copyStatic(t *testing.T, file string) {
	t.Helper()
	node.RunTool(t, "cp", node.BuildOnce(t, "static", func(binary string) { buildStatic(t, binary) }), file)
}

func buildStatic(t *testing.T, binary string) {
	t.Helper()
	line := regexp.MustCompile(`(?m)^static:\n\t@CGO_ENABLED=0 \$\(GO\) (build .*) -o barnabas (\S+)$`).FindStringSubmatch(readRepoFile(t, "Makefile"))
	if line == nil {
		t.Fatal("the Makefile has no target static in the expected form")
	}
	args := append(shellWords(line[1]), "-o", binary, line[2])
	cmd := exec.Command("go", args...)
	cmd.Dir, cmd.Env = "../../..", append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// start runs a broker with a command line or an environment that is under test, and kills it when the test ends.
func start(t *testing.T, cmd *exec.Cmd) *process.Process {
	t.Helper()
	broker := new(process.Process)
	err := broker.Start(cmd)
	if cmd.SysProcAttr != nil && (errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.EINVAL)) {
		node.Missing(t, "permission to create user namespaces ("+err.Error()+")")
	}
	must(t, err)
	t.Cleanup(func() { _ = broker.Kill() })
	return broker
}

// awaitReady returns the address of a broker's first listener.
func awaitReady(t *testing.T, broker *process.Process) string {
	t.Helper()
	addrs, err := broker.AwaitReady(time.Minute)
	must(t, err)
	return addrs[0]
}

// imageCommand is what the image runs, with its defaults.
func imageCommand(t *testing.T) []string {
	t.Helper()
	var all []string
	for _, instruction := range []string{"ENTRYPOINT", "CMD"} {
		m := regexp.MustCompile(`(?m)^` + instruction + ` (\[.*\])$`).FindStringSubmatch(readRepoFile(t, "deploy/Containerfile"))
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

func TestDeployedCommandsUseExistingFlags(t *testing.T) {
	t.Parallel()
	out, err := exec.Command(node.Binary(t), "serve", "--help").CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	start := regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindStringSubmatch(readRepoFile(t, "deploy/barnabas.service"))
	if start == nil {
		t.Fatal("the unit has no ExecStart")
	}
	for _, command := range [][]string{strings.Fields(start[1]), imageCommand(t), composeCommand(t)} {
		if filepath.Base(command[0]) != "barnabas" || command[1] != "serve" {
			t.Errorf("%q is not barnabas serve", command)
		}
		for _, w := range command[2:] {
			if strings.HasPrefix(w, "-") && !strings.Contains(string(out), w+" ") {
				t.Errorf("serve has no flag %s", w)
			}
		}
	}
}

// SIGQUIT stands in for a panic, because Go's runtime exits the same way after both.
func TestUnitRestartsAfterPanicButNotAfterConfigurationError(t *testing.T) {
	t.Parallel()
	unit := readRepoFile(t, "deploy/barnabas.service")
	staysDown := regexp.MustCompile(`(?m)^RestartPreventExitStatus=(\d+)$`).FindStringSubmatch(unit)
	environment := regexp.MustCompile(`(?m)^Environment=(\S+)$`).FindStringSubmatch(unit)
	if staysDown == nil || environment == nil {
		t.Fatal("the unit lacks RestartPreventExitStatus or Environment")
	}
	binary := node.Binary(t)
	f := func(want bool, end func(*os.Process), options ...string) {
		t.Helper()
		args := node.Serve{Data: t.TempDir(), Options: options}.Args()
		// Like the unit, prevent a core file.
		cmd := exec.Command("sh", append([]string{"-c", `ulimit -c 0; exec "$@"`, "sh", binary}, args...)...)
		cmd.Env = append(os.Environ(), environment[1])
		broker := start(t, cmd)
		if end != nil {
			awaitReady(t, broker)
			end(cmd.Process)
		}
		_ = broker.Wait()
		if got := strconv.Itoa(cmd.ProcessState.ExitCode()) == staysDown[1]; got != want {
			t.Errorf("%q: %v: systemd would leave it stopped: %v", args, cmd.ProcessState, got)
		}
	}
	f(true, nil, "num.partitions=many")
	f(false, func(p *os.Process) { _ = p.Signal(syscall.SIGQUIT) })
}

func readRepoFile(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("../../..", file))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// shellWords splits a command like a shell, with as much quoting as the Makefile uses.
func shellWords(s string) (out []string) {
	for _, w := range regexp.MustCompile(`'[^']*'|\S+`).FindAllString(s, -1) {
		out = append(out, strings.Trim(w, "'"))
	}
	return out
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
