package node

import (
	"errors"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// namespaceEnv lists the namespaces that a process has to itself.
const namespaceEnv = "BARNABAS_TEST_NAMESPACE"

const ownMounts, ownNetwork = "OwnMounts", "OwnNetwork"

// requireNamespace keeps a test from changing the machine's mounts or interfaces.
func requireNamespace(t *testing.T, kind string) {
	t.Helper()
	if !strings.Contains(os.Getenv(namespaceEnv), kind) {
		t.Fatalf("the test must call node.%s first", kind)
	}
}

// OwnMounts reruns a test in a process with its own mount and PID namespaces, and returns true only in that
// process. Its mounts and children end with it, and it ends with this process, however either exits.
func OwnMounts(t *testing.T) bool {
	t.Helper()
	return rerunInNamespaces(t, ownMounts, 0)
}

// OwnNetwork is OwnMounts with a new network namespace, which has only a loopback interface.
func OwnNetwork(t *testing.T) bool {
	t.Helper()
	if !rerunInNamespaces(t, ownMounts+","+ownNetwork, syscall.CLONE_NEWNET) {
		return false
	}
	requireNamespace(t, ownNetwork)
	must(t, loopbackUp())
	return true
}

func rerunInNamespaces(t *testing.T, kinds string, further uintptr) bool {
	t.Helper()
	if os.Getenv(namespaceEnv) != "" {
		err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, "")
		if err == nil {
			err = syscall.Mount("proc", "/proc", "proc", 0, "")
		}
		if err == nil {
			// Mounts are released by the last process in the namespace. That must not be this one, because it would
			// wait for a FUSE file system that it serves itself.
			err = exec.Command("sleep", "infinity").Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		return true
	}
	runtime.LockOSThread() // Pdeathsig is tied to the parent thread.
	defer runtime.UnlockOSThread()
	again := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	again.Env = append(os.Environ(), namespaceEnv+"="+kinds, "BARNABAS_TEST_BINARY="+Binary(t))
	again.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | further, Pdeathsig: syscall.SIGKILL}
	again.Stdout, again.Stderr = t.Output(), t.Output()
	err := again.Run()
	if errors.Is(err, syscall.EPERM) {
		Missing(t, "permission to create namespaces for mounts and networks (root)")
	}
	if err != nil {
		t.Fatal(err)
	}
	return false
}
