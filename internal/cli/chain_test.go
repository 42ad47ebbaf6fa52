package cli_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/health"
	"github.com/barnabas-log/barnabas/internal/ops/placement/chains"
)

// A chain hosts the existing and future topics of its range, and topics move between chains without losing records.
func TestChainCommands(t *testing.T) {
	t.Parallel()
	first := serveProcess(t, t.Cleanup, t.TempDir())
	for range 3 {
		serveProcess(t, t.Cleanup, t.TempDir(), "--join", first)
	}
	run := func(input string, args ...string) (string, error) {
		out, err := inProcess(t, append(args, "--brokers", first)...).withInput(input).CombinedOutput()
		return string(out), err
	}
	do := func(args ...string) {
		t.Helper()
		if out, err := run("", args...); err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	rejects := func(why string, args ...string) {
		t.Helper()
		if out, err := run("", args...); err == nil || !strings.Contains(out, why) {
			t.Errorf("%v: %v, %s, want %q", args, err, out, why)
		}
	}
	has := func(chain string, nodes string, topics int) {
		t.Helper()
		var r chains.Report
		for range 100 { // The queried broker may learn of the change a moment later.
			out, err := inProcess(t, "chain", "describe", chain, "--json", "--brokers", first).Output()
			if err == nil {
				r = chains.Report{}
				err = json.Unmarshal(out, &r)
			}
			if err != nil {
				t.Fatalf("describe %s: %v: %s", chain, err, out)
			}
			var got []string
			for _, n := range r.Nodes {
				got = append(got, n.Role)
			}
			if strings.Join(got, " ") == nodes && r.Topics == topics && r.Elsewhere == 0 {
				return
			}
			time.Sleep(100 * time.Millisecond)
		}
		t.Errorf("%s: %+v, want %s with %d topics", chain, r, nodes, topics)
	}
	var h health.Cluster
	if out, err := inProcess(t, "cluster", "status", "--wait", "1m", "--json", "--brokers", first).Output(); err != nil || json.Unmarshal(out, &h) != nil || len(h.Nodes) != 4 {
		t.Fatalf("%v: %s", err, out)
	}
	do("topic", "create", "apple", "melon", "zebra", "-p", "3")
	if out, err := run("one\ntwo\nthree\n", "produce", "apple"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	do("chain", "create", "early", "--nodes", "2,1,3", "--to", "n")
	do("topic", "create", "banana", "-p", "2", "--replicas", "1")
	has("early", "head middle tail", 3)
	rejects("chains early and late overlap", "chain", "create", "late", "--nodes", "4", "--from", "m")
	rejects("no node 9", "chain", "create", "late", "--nodes", "9", "--from", "n")
	rejects("already", "chain", "create", "early", "--nodes", "4", "--from", "x")
	do("chain", "create", "late", "--nodes", "4", "--from", "n", "--yes")
	has("late", "solo", 1)
	do("chain", "move", "early", "--to", "c")
	do("chain", "move", "late", "--from", "c", "--yes")
	has("early", "head middle tail", 2)
	has("late", "solo", 2)
	do("chain", "extend", "early", "--nodes", "4")
	do("chain", "shrink", "early", "--nodes", "2")
	has("early", "head middle tail", 2)
	rejects("no node 2", "chain", "shrink", "early", "--nodes", "2")
	want, got := "1 0,5,0,0; 2 0,0,0,0; 3 0,0,5,0; 4 6,0,0,5; ", ""
	for end := time.Now().Add(time.Minute); got != want; time.Sleep(100 * time.Millisecond) { // Leaders change a moment later.
		h = health.Cluster{}
		if out, err := inProcess(t, "cluster", "status", "--json", "--brokers", first).Output(); err != nil || json.Unmarshal(out, &h) != nil {
			t.Fatalf("%v: %s", err, out)
		}
		got = ""
		for _, n := range h.Nodes {
			got += fmt.Sprintf("%d %d,%d,%d,%d; ", n.ID, n.Chains.Solo, n.Chains.Head, n.Chains.Middle, n.Chains.Tail)
		}
		if time.Now().After(end) {
			t.Fatalf("solo, head, middle and tail of nodes: %s, want %s", got, want)
		}
	}
	if out, err := run("", "cluster", "status"); err != nil || !strings.Contains(out, "SOLO  HEAD  MIDDLE  TAIL") {
		t.Errorf("%v: %s", err, out)
	}
	if out, err := run("", "consume", "apple", "--from-beginning"); err != nil || !strings.Contains(out, "one") || !strings.Contains(out, "three") {
		t.Errorf("after the moves the topic has %q, %v", out, err)
	}
	if out, err := run("", "cluster", "rebalance", "--dry-run"); err != nil || strings.Contains(out, "apple") {
		t.Errorf("a topic of a chain would move: %v, %s", err, out)
	}
	do("chain", "delete", "late")
	rejects("no chain late", "chain", "describe", "late")
}

// Chains from a node's configuration file are listed, and remain when another chain is created.
func TestConfiguredChains(t *testing.T) {
	t.Parallel()
	at := serveProcess(t, t.Cleanup, t.TempDir(), "-o", "cluster.chains=early:1::n")
	f := func(want string, args ...string) {
		t.Helper()
		if out, err := inProcess(t, append(args, "--brokers", at)...).CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			t.Errorf("%v: %v: %s, want %q", args, err, out, want)
		}
	}
	f("early  1      -     n", "chain", "list")
	f("late has", "chain", "create", "late", "--nodes", "1", "--from", "n")
	f("early  1      -     n", "chain", "list")
	f("late   1      n     -", "chain", "list")
	f("deleted; its topics stay", "chain", "delete", "early")
	f("deleted; its topics stay", "chain", "delete", "late")
	f("CHAIN  NODES  FROM  BEFORE  TOPICS  PARTITIONS  ON OTHER NODES\n", "chain", "list")
}
