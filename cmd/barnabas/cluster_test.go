package main

import (
	"encoding/json"
	"os/exec"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/internal/ops/health"
)

// A topic of a node that was alone gets copies when there are others, and status says
// when all is well, and who is missing.
func TestClusterCommands(t *testing.T) {
	t.Parallel()
	first := runBroker(t, t.Cleanup, t.TempDir())
	f := func(into any, args ...string) {
		t.Helper()
		out, err := exec.Command("barnabas", append(args, "--brokers", first, "--json")...).Output()
		if err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
		if err := json.Unmarshal(out, into); err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	if out, err := exec.Command("barnabas", "topic", "create", "old", "-p", "4", "--brokers", first).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for range 2 {
		runBroker(t, t.Cleanup, t.TempDir(), "--join", first)
	}
	var spread spreadReport
	if f(&spread, "cluster", "spread"); spread.Partitions != 4 || len(spread.Topics) != 1 {
		t.Errorf("spread: %+v", spread)
	}
	if f(&spread, "cluster", "spread", "old"); spread.Partitions != 0 {
		t.Errorf("spread again: %+v", spread)
	}
	var h health.Cluster
	f(&h, "cluster", "status", "--wait", "1m")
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
	if len(own) != 1 || !slices.Contains(own[0].Configs, keyOf{minISRKey, "2"}) {
		t.Errorf("its settings: %+v", own)
	}
}
