package cli_test

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/test/testport"
)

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
	closed := testport.Reserve(t)
	advice := "no broker responds at " + closed + `: start one with "barnabas serve", or give its address with -b`
	f(advice, "topic", "list", "-b", closed)
	f(advice, "consume", "letters", "-b", closed, "--timeout", "2s")

	_, port, _ := net.SplitHostPort(closed)
	address := serveProcess(t, t.Cleanup, t.TempDir(), "-o", "advertised.listeners=PLAINTEXT://127.0.0.1:"+port)
	file := filepath.Join(t.TempDir(), "lines")
	if err := os.WriteFile(file, []byte("one\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	f(closed+" does not respond; a broker advertises this address", "produce", "letters", "-b", address, "--file", file, "--timeout", "2s")
	f(closed+" does not respond; a broker advertises this address", "topic", "create", "letters", "-b", address, "--timeout", "2s")
}
