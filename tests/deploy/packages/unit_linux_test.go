//go:build integration

package packages

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// The unit must allow exactly the address families of the sockets that a broker creates with gossip and the watchdog.
func TestUnitAllowsTheAddressFamiliesInUse(t *testing.T) {
	if !node.OwnNetwork(t) {
		return
	}
	node.AddLoopbackAddresses(t, "10.0.0.1")
	dir := t.TempDir()
	trace, notify := filepath.Join(dir, "trace"), filepath.Join(dir, "notify")
	supervisor, err := net.ListenPacket("unixgram", notify)
	must(t, err)
	defer supervisor.Close()

	// With -D the broker stays the child of this process.
	cmd := exec.Command(node.Tool(t, "strace"), "-D", "-f", "--seccomp-bpf", "-e", "trace=socket", "-o", trace, node.Binary(t),
		"serve", "--data-dir", filepath.Join(dir, "data"), "--listen", "0.0.0.0:9092", "--bootstrap-expect", "1",
		"--gossip", "0.0.0.0:7946", "-o", "cluster.gossip.key=AAAAAAAAAAAAAAAAAAAAAA==")
	cmd.Env, cmd.Stderr = []string{"NOTIFY_SOCKET=" + notify, "WATCHDOG_USEC=30000000"}, t.Output()
	broker := start(t, cmd)
	awaitReady(t, broker)
	_, _, err = supervisor.ReadFrom(make([]byte, 100))
	must(t, err)
	must(t, broker.Stop(time.Minute)) // It also waits for strace, which shares the broker's standard error.

	calls, err := os.ReadFile(trace)
	must(t, err)
	used := slices.Compact(slices.Sorted(slices.Values(regexp.MustCompile(`AF_\w+`).FindAllString(string(calls), -1))))
	_, allowed, _ := strings.Cut(regexp.MustCompile(`(?m)^RestrictAddressFamilies=.*$`).FindString(readRepoFile(t, "deploy/barnabas.service")), "=")
	if !slices.Equal(used, slices.Sorted(strings.FieldsSeq(allowed))) {
		t.Errorf("the broker uses %s, and the unit allows %s", used, allowed)
	}
}
