package cli_test

import (
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/barnabastest"
)

func TestDemoteNode(t *testing.T) {
	t.Parallel()
	at := barnabastest.Cluster(t, 3, outlastStalls, "node.health.enable=false")[0].Address()
	mustRun(t, at, "topic create letters --partitions 6 --replication-factor 3")
	mustRun(t, at, "cluster health --wait 40s")
	mustFail(t, at, "cluster demote 9", "the cluster has no node 9")
	mustFail(t, at, "config set broker 1 cluster.demoted=2", "cannot be set for one broker")

	mustRun(t, at, "cluster demote 2", "node 2 is demoted: it leads no partition, has left 6 of 6 ISRs")
	status := mustRun(t, at, "cluster status", "up, demoted", "0 moving: 1 problem\nProblem: node 2 is demoted by an operator\n", "'barnabas cluster demote 2 --end'")
	if strings.Contains(status, "under-replicated") {
		t.Errorf("the status blames the replicas:\n%s", status)
	}
	mustFail(t, at, "cluster health --json", `"demotion":{"cause":"manual",`)
	mustFail(t, at, "cluster health", "use --allow-demoted")
	mustRun(t, at, "cluster status --wait 40s --allow-demoted")
	mustRun(t, at, "cluster health --without 2", "everything would stay available")
	mustFail(t, at, "cluster health --without 3", "only if they can catch up")
	if out, _ := runAt(t, at, "doctor"); !strings.Contains(out, "demoted by an operator") || strings.Contains(out, "under-replicated") {
		t.Errorf("doctor does not blame the demotion:\n%s", out)
	}
	mustRun(t, at, "topic create more --partitions 3 --replication-factor 3")
	mustRun(t, at, "cluster demote 2 --json", `{"node":2,"demoted":true,"leaders":0,"replicas":9,`)
	produceLines(t, at, "more", "one\n")

	mustRun(t, at, "cluster demote 2 --end", "node 2 is not demoted")
	mustRun(t, at, "cluster health --wait 40s")
}

func TestPausedBalancerIsAWarning(t *testing.T) {
	t.Parallel()
	at := barnabastest.Cluster(t, 3, outlastStalls, "node.health.enable=false")[0].Address()
	mustRun(t, at, "cluster rebalance --pause")
	mustRun(t, at, "cluster health --wait 40s", "Notice:  lost replicas are not rebuilt while the balancer is paused")
	if out, _ := runAt(t, at, "doctor"); !strings.Contains(out, "barnabas cluster rebalance --resume") {
		t.Errorf("doctor does not name the pause:\n%s", out)
	}
}
