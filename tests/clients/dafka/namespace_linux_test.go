//go:build integration

package dafka

import (
	"bytes"
	"net"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// The four commands in the documentation work without any option, on a machine without a network. Each process is
// killed once.
func TestCommandsWorkWithDefaults(t *testing.T) {
	if !node.OwnNetwork(t) {
		return
	}
	tower := spawn(t, "tower")
	store := spawn(t, "store", "--data-dir", t.TempDir())
	produce := func(line string) {
		t.Helper()
		cmd := exec.CommandContext(testContext(t), node.Binary(t), "dafka", "produce", "letters")
		cmd.Stdin = strings.NewReader(line + "\n")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	consume := func(n string) string {
		t.Helper()
		out, err := exec.CommandContext(testContext(t), node.Binary(t), "dafka", "consume", "letters", "--from-beginning", "-n", n).Output()
		if err != nil {
			t.Fatal(err)
		}
		return string(out)
	}
	produce("one")
	if got := consume("1"); !strings.HasSuffix(got, " one\n") || !strings.HasPrefix(got, "letters ") {
		t.Errorf("%q", got)
	}
	for _, p := range []*server{tower, store} {
		p.kill()
		p.start()
	}
	produce("two")
	if got := consume("2"); !strings.Contains(got, " one\n") || !strings.Contains(got, " two\n") {
		t.Errorf("%q", got)
	}
	// A producer that is killed before a store appears guarantees nothing. One that keeps running waits for the store.
	store.kill()
	for _, killed := range []bool{true, false} {
		cmd := exec.Command(node.Binary(t), "dafka", "produce", "letters")
		var out bytes.Buffer
		cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader("three\n"), &out, &out
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		if killed {
			time.Sleep(100 * time.Millisecond)
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
			continue
		}
		store.start()
		if err := cmd.Wait(); err != nil {
			t.Errorf("%v\n%s", err, &out)
		}
	}
	if got := consume("3"); strings.Count(got, " three\n") != 1 {
		t.Errorf("%q", got)
	}
}

// A mesh works on IPv6 alone. On a kernel without IPv6 there is nothing to test; package zmtp tests the endpoints
// themselves.
func TestMeshWorksOnIPv6(t *testing.T) {
	if !node.OwnNetwork(t) {
		return
	}
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Logf("this machine has no IPv6: %v", err)
		return
	}
	_ = l.Close()
	m := newMesh(t)
	m.config.Tower.Sub, m.config.Tower.Pub = "tcp://[::1]:*", "tcp://[::1]:*"
	m.startTower()
	m.config.Beacon.Bind, m.config.Beacon.Address = "tcp://[::1]:*", ""
	p, c := m.producer("letters"), m.consumer("letters")
	m.publish(p, 0, 10)
	m.expect(c, p, 0, 10)
}
