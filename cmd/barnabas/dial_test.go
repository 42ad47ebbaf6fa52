package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// refusing is an address of the test's own that refuses connections: bound, so
// that nobody else takes it, and not listened at.
func refusing(t *testing.T) string {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Close(fd) })
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	name, err := syscall.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("127.0.0.1:%d", name.(*syscall.SockaddrInet4).Port)
}

// TestNoBroker: who has no broker is told how to start one, or to name one; who is
// sent to an address that does not answer is told who gave it.
func TestNoBroker(t *testing.T) {
	f := func(want string, args ...string) {
		t.Helper()
		path, err := exec.LookPath("barnabas")
		if err != nil {
			t.Fatal(err)
		}
		out, _ := exec.Command(path, args...).CombinedOutput()
		if strings.Count(string(out), want) != 1 {
			t.Errorf("%q does not say once %q: %s", args, want, out)
		}
	}
	nobody := refusing(t)
	advice := "no broker answers at " + nobody + `: start one with "barnabas serve", or give its address with -b`
	f(advice, "topic", "list", "-b", nobody)
	f(advice, "consume", "letters", "-b", nobody, "--timeout", "2s")

	_, port, _ := net.SplitHostPort(nobody)
	address := runBroker(t, t.Cleanup, t.TempDir(), "-o", "advertised.listeners=PLAINTEXT://127.0.0.1:"+port)
	file := filepath.Join(t.TempDir(), "lines")
	if err := os.WriteFile(file, []byte("one\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	f(nobody+" does not answer; a broker advertises this address", "produce", "letters", "-b", address, "--file", file, "--timeout", "2s")
	f(nobody+" does not answer; a broker advertises this address", "topic", "create", "letters", "-b", address, "--timeout", "2s")
}
