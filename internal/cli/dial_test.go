package cli_test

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

// closedAddress returns an address that rejects connections. The port is bound, so that no other process takes it.
func closedAddress(t *testing.T) string {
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

// If the bootstrap address is unreachable, the advice is to start a broker. If an advertised address is unreachable,
// the advice names advertised.listeners.
func TestAdviceForUnreachableBroker(t *testing.T) {
	t.Parallel()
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
	closed := closedAddress(t)
	advice := "no broker answers at " + closed + `: start one with "barnabas serve", or give its address with -b`
	f(advice, "topic", "list", "-b", closed)
	f(advice, "consume", "letters", "-b", closed, "--timeout", "2s")

	_, port, _ := net.SplitHostPort(closed)
	address := serveProcess(t, t.Cleanup, t.TempDir(), "-o", "advertised.listeners=PLAINTEXT://127.0.0.1:"+port)
	file := filepath.Join(t.TempDir(), "lines")
	if err := os.WriteFile(file, []byte("one\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	f(closed+" does not answer; a broker advertises this address", "produce", "letters", "-b", address, "--file", file, "--timeout", "2s")
	f(closed+" does not answer; a broker advertises this address", "topic", "create", "letters", "-b", address, "--timeout", "2s")
}
