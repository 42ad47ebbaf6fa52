package planner

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/model"
)

func (c *testCluster) placer(p Policy) *Placer {
	return NewPlacer(c.Nodes, Plan(&c.Cluster, p).Rooms, func(yield func([]model.NodeID, int) bool) {
		for i := 0; i < len(c.Partitions) && yield(c.Partitions[i].Replicas, 1); i++ {
		}
	}, p)
}

func (c *testCluster) create(p *Placer, topic string, count, factor int) {
	for _, replicas := range p.Place(NewPartitions{Count: count, Factor: factor, Ordinal: len(c.Partitions)}) {
		c.add(topic, 1, 0, replicas...)
	}
}

// In clusters with unequal disks and racks, new topics leave the balancer almost nothing to copy.
func TestNewTopicsNeedFewMoves(t *testing.T) {
	copiesAfter := func(p Policy) (copies, replicas int) {
		for seed := range uint64(36) {
			r, c := rand.New(rand.NewPCG(seed, 5)), &testCluster{t: t}
			for i, racks := 0, 1+r.IntN(3); i < 4+int(seed%9); i++ {
				c.addNode(fmt.Sprint(i%racks), tb*(1+r.Int64N(3)))
			}
			for topic := range 30 {
				count, factor := []int{1, 1, 3, 12}[r.IntN(4)], 2+r.IntN(2)
				c.create(c.placer(p), fmt.Sprint(topic), count, factor)
				replicas += count * factor
			}
			for _, m := range Plan(&c.Cluster, automatic).Moves {
				if copies += len(m.New()); m.Reason == RackSpread {
					t.Fatalf("seed %d: %+v", seed, m)
				}
			}
		}
		return copies, replicas
	}
	striped, _ := copiesAfter(Policy{Mode: Repair})
	copies, replicas := copiesAfter(automatic)
	if t.Logf("of %d replicas, %d move, or %d if they are only striped", replicas, copies, striped); copies > replicas/100 || striped < replicas/20 {
		t.Fail()
	}
}

func TestTopicsOfOneRequestFollowCapacity(t *testing.T) {
	c := newCluster(t, "- -")
	c.addNode("", 2*tb)
	p := c.placer(automatic)
	for topic := range 8 {
		c.create(p, fmt.Sprint(topic), 1, 1)
	}
	c.wantReplicas(2, 2, 4)
}

func TestEmptyNodeGetsOnlyItsShareOfNewTopics(t *testing.T) {
	c := newCluster(t, "- - - -")
	c.add("old", 30, gb, 1, 2, 3)
	for topic := range 8 {
		c.create(c.placer(automatic), fmt.Sprint(topic), 1, 1)
	}
	if replicas, _, _ := c.counts(""); replicas[3] < 1 || replicas[3] > 3 {
		t.Errorf("replicas: %v", replicas)
	}
}

func TestNewPartitionsAvoidNodesWithoutRoom(t *testing.T) {
	c := newCluster(t, "- - - -")
	c.Node(1).Dirs[0].Free, c.Node(2).Unwritable = tb/10, true
	c.create(c.placer(automatic), "t", 6, 2)
	c.wantReplicas(0, 0, 6, 6)
	c.create(c.placer(automatic), "u", 6, 4)
	if _, leaders, _ := c.counts("u"); !slices.Equal(leaders, []int{0, 0, 3, 3}) {
		t.Errorf("leaders: %v", leaders)
	}
}

// BenchmarkPlace creates a topic among 50 nodes and the most partitions that are counted, in a request of its own or as one of many.
func BenchmarkPlace(b *testing.B) {
	c := largeCluster(b, rand.New(rand.NewPCG(1, 1)), 50, maxTallied)
	c.settle(automatic)
	p := c.placer(automatic)
	for _, isFirst := range []bool{true, false} {
		b.Run(fmt.Sprint("first=", isFirst), func(b *testing.B) {
			for b.Loop() {
				if isFirst {
					p.layout = nil
				}
				p.Place(NewPartitions{Count: 3, Factor: 3, Ordinal: maxTallied})
			}
		})
	}
}
