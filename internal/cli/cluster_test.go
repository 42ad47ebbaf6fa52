package cli_test

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/health"
	"github.com/barnabas-log/barnabas/internal/ops/placement/reassign"
	"github.com/barnabas-log/barnabas/internal/test/slowtest"
)

// A topic that was created on a single node gains replicas once other nodes have joined, and the cluster is then healthy.
func TestRaisingAllTopicsAddsReplicas(t *testing.T) {
	t.Parallel()
	first := serveProcess(t, t.Cleanup, t.TempDir())
	f := func(into any, args ...string) {
		t.Helper()
		out, err := inProcess(t, append(args, "--brokers", first, "--json")...).Output()
		if err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
		if err := json.Unmarshal(out, into); err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	if out, err := inProcess(t, "topic", "create", "old", "-p", "4", "--brokers", first).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for range 2 {
		serveProcess(t, t.Cleanup, t.TempDir(), "--join", first)
	}
	var raised struct{ Moves []reassign.PlannedMove }
	if f(&raised, "topic", "set-replication-factor", "--all", "-r", "3"); len(raised.Moves) != 4 {
		t.Errorf("the first run: %+v", raised)
	}
	if f(&raised, "topic", "set-replication-factor", "--all", "-r", "3"); len(raised.Moves) != 0 {
		t.Errorf("the second run: %+v", raised)
	}
	var h health.Cluster
	lagUnknown := func(n *health.Node) bool { return n.Lag == nil } // A new voter's lag is unknown until its first fetch.
	for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		f(&h, "cluster", "status", "--wait", "1m")
		if !slices.ContainsFunc(h.Nodes, lagUnknown) || time.Now().After(end) {
			break
		}
	}
	if len(h.Nodes) != 3 || h.Partitions != 4 || h.Leaderless+h.Behind+h.Moving+len(h.Problems) != 0 {
		t.Errorf("status: %+v", h)
	}
	for _, n := range h.Nodes {
		if n.Copies != 4 || n.Behind != 0 || n.Fenced || n.Lag == nil {
			t.Errorf("node %d: %+v", n.ID, n)
		}
	}
	type keyOf struct{ Key, Value string }
	var own []struct{ Configs []keyOf }
	f(&own, "config", "describe", "topic", "old")
	if len(own) != 1 || !slices.Contains(own[0].Configs, keyOf{dynconfig.MinISRKey, "2"}) {
		t.Errorf("its settings: %+v", own)
	}
}

// Two of three voters are lost. The third bootstraps a new cluster and a fourth node joins it. One of these two
// nodes was the last ISR member, so no record is lost.
func TestClusterRecover(t *testing.T) {
	t.Parallel()
	f := func(want int, args ...string) string {
		t.Helper()
		cmd := exec.Command("barnabas", args...)
		cmd.Stdin = strings.NewReader("hello, K.\n")
		out, err := cmd.CombinedOutput()
		if got := cmd.ProcessState.ExitCode(); got != want {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
		return string(out)
	}
	var stopping []func()
	later := func(stop func()) { stopping = append(stopping, stop) }
	var dirs, join []string
	first := ""
	for i := range 4 {
		dirs = append(dirs, t.TempDir())
		if address := serveProcess(t, later, dirs[i], join...); i == 0 {
			first, join = address, []string{"--join", address}
		}
	}
	f(0, "cluster", "status", "--wait", "1m", "-b", first)
	f(0, "topic", "create", "letters", "--replicas", "4", "-b", first)
	f(0, "produce", "letters", "-b", first)
	var all sync.WaitGroup
	for _, stop := range stopping {
		all.Go(stop)
	}
	all.Wait()

	f(2, "cluster", "recover", "--yes", "--data-dir", filepath.Join(dirs[2], "data"))
	f(1, "cluster", "recover", "--yes", "--data-dir", filepath.Join(dirs[2], "data"), "--lost", "1")
	f(0, "cluster", "recover", "--yes", "--data-dir", filepath.Join(dirs[2], "data"), "--lost", "1,2")
	third := serveProcess(t, t.Cleanup, dirs[2])
	f(0, "cluster", "recover", "--yes", "--data-dir", filepath.Join(dirs[3], "data"), "--join", "-b", third)
	f(1, "cluster", "recover", "--yes", "--data-dir", filepath.Join(dirs[3], "data"), "--join", "-b", third)
	fourth := serveProcess(t, t.Cleanup, dirs[3], "--join", third)
	f(0, "cluster", "status", "--wait", "1m", "-b", third)
	if out := f(0, "consume", "letters", "--from-beginning", "-b", fourth); out != "hello, K.\n" {
		t.Errorf("it has %q", out)
	}
}

// Controller-only nodes appear with their role, and can be removed once they are down.
func TestDedicatedControllersAreShownAndRemoved(t *testing.T) {
	slowtest.SkipIfShort(t)
	t.Parallel()
	first := serveProcess(t, t.Cleanup, t.TempDir(), "-o", "process.roles=controller", "--node-id", "1")
	var stop func()
	serveProcess(t, func(f func()) { stop = f }, t.TempDir(), "-o", "process.roles=controller", "--node-id", "2", "--join", first)
	broker := serveProcess(t, t.Cleanup, t.TempDir(), "-o", "process.roles=broker", "--join", first)
	expect := func(want string, args ...string) {
		t.Helper()
		for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
			out, _ := inProcess(t, append(args, "-b", broker)...).CombinedOutput()
			if regexp.MustCompile(want).Match(out) {
				return
			}
			if time.Now().After(end) {
				t.Fatalf("%v: want %q in:\n%s", args, want, out)
			}
		}
	}
	expect(`3 nodes, controller 1\n\n.* ROLE\n1 .* up +leader .* controller\n2 .* up +observer .* controller\n3 .* broker\n\n.*all is well`, "cluster", "status")
	expect(`"controllers": ?\[\s*\{\s*"node": ?1,[^}]*"role": ?"controller"`, "cluster", "status", "--json")
	expect(`node 1 is up`, "cluster", "remove", "1")
	stop()
	expect(`node 2 is removed`, "cluster", "remove", "2")
	expect(`2 nodes, controller 1`, "cluster", "status")
}

// A cluster switches to mutual TLS and back, and accepts a new node that has the key from "cluster key".
func TestClusterSecure(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first := serveProcess(t, t.Cleanup, dir)
	dir = filepath.Join(dir, "data")
	serveProcess(t, t.Cleanup, t.TempDir(), "--join", first)
	f := func(works bool, want string, args ...string) string {
		t.Helper()
		out, err := exec.Command("barnabas", append([]string{"cluster", "--brokers", first}, args...)...).CombinedOutput()
		if (err == nil) != works || !strings.Contains(string(out), want) {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	f(false, "has no cluster key", "key", "--data-dir", dir)
	f(false, "no key to rotate", "secure", "--rotate")
	f(false, "rotate", "secure", "--rotate", "--off")
	f(true, "mutual TLS", "secure")
	old := f(true, "=", "key", "--data-dir", dir)
	f(true, `{"secure":"plain"}`, "secure", "--off", "--json")
	f(true, `{"secure":"refuse plain"}`, "secure", "--json")
	key := f(true, "=", "key", "--data-dir", dir)
	if key == old {
		t.Error("the same key again")
	}
	serveProcess(t, t.Cleanup, t.TempDir(), "--join", first, "-o", "cluster.key="+key)
	f(true, ", secured\n", "status", "--wait", "1m")
	f(false, "node 3: it has cluster.key", "secure", "--off")
}
