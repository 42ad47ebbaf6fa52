//go:build integration

package released

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/ledger"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// beforeNodeHealth is the last release that knows no demotions.
const beforeNodeHealth = "b25bf15c"

// TestClusterUpgrades performs a rolling upgrade from each released commit, and a rolling downgrade back to it, under load.
func TestClusterUpgrades(t *testing.T) {
	for _, commit := range []string{"77ae142", "ce34421", "27af88d9", "9f3d8dd8", "c69de053", beforeNodeHealth} {
		t.Run("from "+commit, func(t *testing.T) {
			t.Parallel()
			old := build(t, commit)
			upgradeAndDowngrade(t, old, commit == beforeNodeHealth && old != "")
		})
	}
}

func upgradeAndDowngrade(t *testing.T, old string, checksDemotion bool) {
	options := []string{"broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=300"}
	nodes := node.Cluster{Size: 3, Options: options, Program: old}.Start(t)
	l := ledger.Open(t, 3, node.Seeds(nodes)...)
	l.AwaitVoters(3)
	for _, to := range []struct {
		name, program string
		demotion      []string
	}{{"today's release", "", []string{"cluster.demoted=1"}}, {"the old one", old, nil}} {
		for i, n := range nodes {
			l.AwaitInSync("before a node is stopped")
			t.Logf("%s node %d gets %s", time.Now().Format(time.TimeOnly), i+1, to.name)
			n.Stop()
			l.GoesOn("while a node is away")
			n.Program = to.program
			if checksDemotion {
				n.Set(slices.Concat(options, to.demotion)...)
			}
			n.Again()
			l.GoesOn("with nodes of both")
			if checksDemotion && to.program == "" && i == len(nodes)-2 {
				checkNobodyIsDemoted(t, l, nodes)
			}
		}
		if to.program == "" {
			l.AwaitInSync("after the upgrade")
			l.CreateWithDefaults()
		}
	}
	l.AwaitInSync("in the end")
	l.CheckDefaultMinISR(1)
	l.Close()
}

// checkNobodyIsDemoted expects cluster.demoted to have no effect while node 3 runs the old release, which would not keep
// a demoted follower out of its ISRs. It then overrides the setting.
func checkNobodyIsDemoted(t *testing.T, l *ledger.Ledger, nodes []*node.Node) {
	for l.AwaitInSync("before the demotion"); l.Quorum().LeaderID == 3; l.AwaitInSync("with an upgraded controller") {
		nodes[2].Stop()
		l.GoesOn("without the old controller")
		nodes[2].Again()
	}
	time.Sleep(2 * time.Second) // The controller judges the brokers several times.
	l.AwaitInSync("with cluster.demoted and an old node")
	for i, n := range nodes {
		if log := n.Log(); strings.Contains(log, "node is demoted") || strings.Contains(log, "node is degraded") {
			t.Errorf("node %d has logged a demotion:\n%s", i+1, log)
		}
	}
	operator := &load{t: t, node: nodes[0]}
	operator.barnabas("config", "set", "broker", "--default", "cluster.demoted=")
}

// building keeps parallel tests from building the same commit twice.
var building sync.Mutex

// build builds and caches the binary of a commit from the Git history. A clone without history uses the current
// build instead, so the test is only a rolling restart.
func build(t *testing.T, commit string) string {
	t.Helper()
	building.Lock()
	defer building.Unlock()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(cache, "barnabas", "released", commit)
	if strings.Contains(os.Getenv("GOFLAGS"), "-overlay") { // A build by tools/later has a shifted clock, and must not be cached.
		file = filepath.Join(t.TempDir(), commit)
	}
	if _, err := os.Stat(file); err == nil {
		return file
	}
	if err := exec.Command("git", "-C", "../../..", "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		t.Logf("the clone has no commit %s: today's release takes its place", commit)
		return ""
	}
	dir := t.TempDir()
	run := func(in, name string, args ...string) {
		t.Helper()
		cmd := exec.Command(name, args...)
		cmd.Dir, cmd.Env = in, append(os.Environ(), "GOWORK=off")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s %v: %v\n%s", name, args, err, out)
		}
	}
	run("../../..", "git", "archive", "-o", filepath.Join(dir, "source.tar"), commit)
	run(dir, "tar", "-xf", "source.tar")
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		t.Fatal(err)
	}
	// A partial binary must never have the final name.
	half := fmt.Sprintf("%s.%d", file, os.Getpid())
	const unoptimized = "-gcflags=github.com/barnabas-log/barnabas/...=-N -l -dwarf=false" // It halves the time to compile.
	run(dir, "go", "build", "-buildvcs=false", unoptimized, "-ldflags=-w", "-o", half, "./cmd/barnabas")
	if err := os.Rename(half, file); err != nil {
		t.Fatal(err)
	}
	return file
}
