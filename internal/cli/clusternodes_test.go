package cli_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/health"
	"github.com/barnabas-log/barnabas/internal/ops/placement/reassign"
	"github.com/barnabas-log/barnabas/internal/ops/placement/voters"
	"github.com/barnabas-log/barnabas/model"
)

// This test takes four nodes through the routine operations. A drained node ends up empty, and a drain without a target
// node changes nothing.
func TestDrainRebalanceMaintenanceAndVoters(t *testing.T) {
	//test:race
	t.Parallel()
	first := serveProcess(t, t.Cleanup, t.TempDir())
	run := func(args ...string) (string, error) {
		out, err := inProcess(t, append(args, "--brokers", first)...).CombinedOutput()
		return string(out), err
	}
	do := func(into any, args ...string) {
		t.Helper()
		out, err := inProcess(t, append(args, "--brokers", first, "--json")...).Output()
		if err == nil && into != nil {
			err = json.Unmarshal(out, into)
		}
		if err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	copies := func() (list []int) {
		var h health.Cluster
		do(&h, "cluster", "status", "--wait", "1m")
		for _, n := range h.Nodes {
			list = append(list, n.Copies)
		}
		return list
	}
	for range 3 {
		serveProcess(t, t.Cleanup, t.TempDir(), "--join", first)
	}
	copies()
	do(nil, "topic", "create", "a", "-p", "8")
	for n := 1; n <= 4; n++ {
		if out, err := run("config", "set", "broker", fmt.Sprint(n), "log.cleaner.threads=2"); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	}

	var d reassign.DrainReport
	do(&d, "cluster", "drain", "2")
	if has := copies(); d.Moved == 0 || d.Moved != d.Partitions || fmt.Sprint(has) != "[8 0 8 8]" {
		t.Errorf("drained: %+v, copies %v", d, has)
	}
	if do(&d, "cluster", "drain", "2"); d.Partitions != 0 {
		t.Errorf("drained again: %+v", d)
	}
	if out, err := run("cluster", "drain", "3"); err == nil || !strings.Contains(out, "already has a replica") {
		t.Errorf("drain without a target node: %v, %s", err, out)
	}
	if out, err := run("cluster", "drain", "7"); err == nil || !strings.Contains(out, "no node 7: it has 1, 2, 3, 4") {
		t.Errorf("no such node: %v, %s", err, out)
	}
	do(nil, "cluster", "drain", "2", "--end")

	var r reassign.RebalancePlan
	if do(&r, "cluster", "rebalance", "--dry-run"); r.NewReplicas != 6 || r.Done || fmt.Sprint(copies()) != "[8 0 8 8]" {
		t.Errorf("planned: %+v", r)
	}
	if do(&r, "cluster", "rebalance", "--throttle", "50MB"); !r.Done || fmt.Sprint(copies()) != "[6 6 6 6]" {
		t.Errorf("even: %+v, copies %v", r, copies())
	}
	if do(&r, "cluster", "rebalance"); r.NewReplicas+r.NewLeaders+r.Moving != 0 {
		t.Errorf("again: %+v", r)
	}
	if out, err := run("config", "describe", "topic", "a"); err != nil || strings.Contains(out, "throttled") {
		t.Errorf("a throttle is left: %v, %s", err, out)
	}
	do(nil, "cluster", "rebalance", "--cancel")

	do(nil, "cluster", "maintenance", "3", "--for", "90m")
	do(nil, "cluster", "maintenance", "4", "--for", "20m")
	do(nil, "cluster", "maintenance", "4", "--end")
	var h health.Cluster
	do(&h, "cluster", "status")
	for _, n := range h.Nodes {
		if (n.Maintenance != nil) != (n.ID == 3) {
			t.Errorf("maintenance: %+v", n)
		}
	}

	if out, err := run("cluster", "remove", "2"); err == nil || !strings.Contains(out, "node 2 is up") {
		t.Errorf("removing a live node: %v, %s", err, out)
	}
	var list []voters.Member
	votes := func() (nodes []model.NodeID) {
		for _, v := range list {
			if v.Votes {
				nodes = append(nodes, v.Node)
			}
		}
		return nodes
	}
	do(&list, "cluster", "voters")
	i := slices.IndexFunc(list, func(v voters.Member) bool { return v.Votes && !v.Leads })
	if len(list) != 4 || i < 0 {
		t.Fatalf("voters: %+v", list)
	}
	out := list[i].Node
	if do(&list, "cluster", "voters", "remove", fmt.Sprint(out)); len(votes()) != 3 || slices.Contains(votes(), out) {
		t.Errorf("node %d should no longer be a voter: %+v", out, list)
	}
	if do(&list, "cluster", "voters", "add", fmt.Sprint(out)); len(votes()) != 3 || !slices.Contains(votes(), out) {
		t.Errorf("node %d should be a voter: %+v", out, list)
	}
}

// A rebalance plan includes the recent write traffic.
func TestRebalanceMeasuresTraffic(t *testing.T) {
	t.Parallel()
	at := serveProcess(t, t.Cleanup, t.TempDir())
	produce := inProcess(t, "produce", "a", "--compression", "none", "--brokers", at).withInput(strings.Repeat(strings.Repeat("k", 999)+"\n", 100))
	if out, err := produce.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	has := func(last string) reassign.Load {
		t.Helper()
		var r reassign.RebalancePlan
		out, err := inProcess(t, "cluster", "rebalance", "--dry-run", "--json", "--traffic", last, "--brokers", at).Output()
		if err != nil || json.Unmarshal(out, &r) != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return r.Nodes[0].Before
	}
	if h := has("1h"); h.Traffic == 0 || h.Traffic != h.Bytes/3600 || h.LeaderTraffic != h.Traffic {
		t.Errorf("in an hour: %+v", h)
	}
	if h := has("0"); h.Traffic != 0 {
		t.Errorf("left out: %+v", h)
	}
}

// Removing one of three nodes lowers the replication factor, so it requires --force.
func TestClusterRemove(t *testing.T) {
	t.Parallel()
	first := serveProcess(t, t.Cleanup, t.TempDir())
	serveProcess(t, t.Cleanup, t.TempDir(), "--join", first)
	var stop func()
	serveProcess(t, func(f func()) { stop = f }, t.TempDir(), "--join", first)
	run := func(args ...string) (string, error) {
		out, err := inProcess(t, append(args, "--brokers", first)...).CombinedOutput()
		return string(out), err
	}
	if out, err := run("cluster", "status", "--wait", "1m"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if out, err := run("topic", "create", "a", "-p", "4"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	stop()
	if out, err := run("cluster", "remove", "3"); err == nil || !strings.Contains(out, "already has a replica") {
		t.Errorf("%v: %s", err, out)
	}
	if out, err := run("cluster", "remove", "3", "--force", "--yes"); err != nil {
		t.Errorf("%v: %s", err, out)
	}
	if out, err := run("cluster", "status", "--wait", "1m"); err != nil || !strings.Contains(out, "2 nodes") {
		t.Errorf("%v: %s", err, out)
	}
	if out, err := run("cluster", "remove", "3"); err == nil || !strings.Contains(out, "no node 3") {
		t.Errorf("again: %v: %s", err, out)
	}
}
