package planner

import (
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// A node deletes records above log.retention.disk.percent, so no move takes it there, and replicas leave before.
func TestMovesStayBelowTheRetentionLimit(t *testing.T) {
	c := newCluster(t, "- - -")
	c.add("t", 60, tb/100, 1, 2)
	c.Node(3).DiskLimit = 50
	c.Node(2).Drained = true
	c.settle(automatic)
	c.wantReplicas(60, 11, 49)

	c = newCluster(t, "- -")
	c.add("t", 70, tb/100, 1)
	c.Node(1).DiskLimit = 70
	if f := Findings(&c.Cluster, automatic); !c.Node(1).isNearlyFull() || !strings.Contains(f[0].String(), "56% full, and log.retention.disk.percent is 70") {
		t.Errorf("findings: %q", f)
	}
	c.settle(Policy{Mode: Repair})
	c.wantReplicas(56, 14)
}

// Nodes that evict tiered segments by log.retention.disk.percent are always at their limit, and must still get lost replicas.
func TestRebuildExceedsTheRetentionLimitAsTheLastResort(t *testing.T) {
	atLimit := func() *testCluster {
		c := newCluster(t, "a b b")
		c.add("t", 30, tb/100, 1, 2)
		c.add("u", 80, tb/100, 3)
		c.Node(1).Cordoned, c.Node(3).DiskLimit = true, 80
		c.fail(time.Hour, 2)
		for i := range c.Partitions {
			c.Partitions[i].Evictable = true
		}
		return c
	}
	c := atLimit()
	c.settle(automatic)
	c.wantReplicas(30, 11, 99) // The rest waits until the node has evicted old segments.
	c.wantBlocked(Rebuild, NoRoom)

	c = atLimit()
	p := &c.Partitions[0]
	p.Replicas, p.Adding, p.Removing, p.MovingFor = []model.NodeID{1, 3}, []model.NodeID{3}, []model.NodeID{2}, Rebuild
	if moves := Plan(&c.Cluster, automatic).Moves; len(moves) != 18 || moves[0].Index == 0 {
		t.Errorf("with a rebuild in progress: %+v", moves)
	}

	c = atLimit()
	c.addNode("a", tb)
	c.apply(Plan(&c.Cluster, Policy{Mode: Replace}).Moves)
	c.wantReplicas(30, 0, 80, 30)

	c = atLimit()
	for i := range c.Partitions[:100] { // Topics without tiering fill the disk, apart from ten partitions.
		c.Partitions[i].Evictable = false
	}
	if moves := Plan(&c.Cluster, automatic).Moves; len(moves) != 5 {
		t.Errorf("beside topics without tiering: %d moves", len(moves))
	}

	c = atLimit()
	c.Partitions = c.Partitions[:30] // Other files fill the disk.
	c.wantBlocked(Rebuild, NoRoom)
}
