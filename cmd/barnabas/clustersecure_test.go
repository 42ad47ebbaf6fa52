package main

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// A cluster is secured, says so, and takes a further node with the key that one of its own prints.
func TestClusterSecure(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first := runBroker(t, t.Cleanup, dir)
	dir = filepath.Join(dir, "data")
	runBroker(t, t.Cleanup, t.TempDir(), "--join", first)
	f := func(works bool, want string, args ...string) string {
		t.Helper()
		out, err := exec.Command("barnabas", append([]string{"cluster", "--brokers", first}, args...)...).CombinedOutput()
		if (err == nil) != works || !strings.Contains(string(out), want) {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	f(false, "has no cluster key", "key", "--data-dir", dir)
	f(true, "mutual TLS", "secure")
	old := f(true, "=", "key", "--data-dir", dir)
	f(true, `{"secure":"plain"}`, "secure", "--off", "--json")
	f(true, `{"secure":"refuse plain"}`, "secure", "--json")
	key := f(true, "=", "key", "--data-dir", dir)
	if key == old {
		t.Error("the same key again")
	}
	runBroker(t, t.Cleanup, t.TempDir(), "--join", first, "-o", "cluster.key="+key)
	f(true, ", secured\n", "status", "--wait", "1m")
	f(false, "node 3: it has cluster.key", "secure", "--off")
}
