package planner

import (
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

func (c *testCluster) demote(id model.NodeID) {
	c.fail(24*time.Hour, id)
	c.Node(id).Down, c.Node(id).Demoted = false, true
}

func TestDemotionMovesNothing(t *testing.T) {
	c := newCluster(t, "- - - -")
	c.add("t", 24, gb, 1, 2, 3)
	c.settle(requested)
	c.demote(2)
	c.Node(2).Stale = true // A hung disk cannot be measured.
	if r := Plan(&c.Cluster, automatic); len(r.Moves)+len(r.Findings) > 0 {
		t.Errorf("moves %+v, findings %v", r.Moves, r.Findings)
	}
	for _, m := range Plan(&c.Cluster, requested).Moves {
		if slices.Contains(m.From, 2) != slices.Contains(m.Replicas, 2) || m.Replicas[0] == 2 && m.From[0] != 2 {
			t.Errorf("a requested plan has %+v", m)
		}
	}
}

func TestDemotedNodeGetsNoRebuild(t *testing.T) {
	c := newCluster(t, "- - - -")
	c.add("t", 1, gb, 1, 2, 3)
	c.demote(4)
	c.fail(time.Hour, 3)
	if r := Plan(&c.Cluster, automatic); len(r.Moves) > 0 || len(r.Findings) != 1 || r.Findings[0].Obstacle != IsDemoted {
		t.Errorf("moves %+v, findings %v", r.Moves, r.Findings)
	}
}

func TestPlacerUsesDemotedNodeLast(t *testing.T) {
	f := func(racks string, factor int, isNeeded bool) {
		t.Helper()
		c := newCluster(t, racks)
		c.demote(1)
		for _, replicas := range NewPlacer(c.Nodes, nil, func(func([]model.NodeID, int) bool) {}, automatic).Place(NewPartitions{Count: 12, Factor: factor}) {
			if replicas[0] == 1 || slices.Contains(replicas, 1) != isNeeded {
				t.Errorf("racks %q: a partition has the replicas %v", racks, replicas)
			}
		}
	}
	f("- - -", 2, false)
	f("- - -", 3, true)
	f("a a b c", 3, false)
	f("a b b c", 3, true)
}
