package planner

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// CheckFactor returns an error if too few nodes accept replicas for a replication factor.
func CheckFactor(c *Cluster, factor int) error {
	open := 0
	for i := range c.Nodes {
		if c.Nodes[i].TakesReplicas() {
			open++
		}
	}
	if open < factor {
		return fmt.Errorf("replication factor %d needs as many nodes, but there are %d", factor, open)
	}
	return nil
}

// Resize returns new replica lists that give partitions the replication factor that factorOf returns, unless that is 0. It never
// removes a leader's replica.
func Resize(c *Cluster, factorOf func(*Partition) int) (map[model.Partition][]model.NodeID, error) {
	l, targets := newLayout(c, Policy{Requested: true}), map[model.Partition][]model.NodeID{}
	for _, p := range l.parts {
		factor := factorOf(p.Partition)
		if factor == 0 {
			continue
		}
		for len(p.nodes) < factor {
			to, obstacle := l.bestTarget(p, -1, Requested, anyNode)
			if obstacle == IsDemoted {
				return nil, fmt.Errorf("cannot add a replica of %s: %s", p.Partition.Partition, obstacle.Explain())
			}
			if to < 0 {
				return nil, cmp.Or(CheckFactor(c, factor), fmt.Errorf("no node has room for another replica of %s", p.Partition.Partition))
			}
			p.nodes, p.dirs = append(p.nodes, to), append(p.dirs, l.nodes[to].chooseDir(p.bytes))
			l.count(p, len(p.nodes)-1, 1)
		}
		for len(p.nodes) > factor {
			l.dropReplica(p, l.spareReplica(p), Requested)
		}
		for _, n := range p.nodes {
			targets[p.Partition.Partition] = append(targets[p.Partition.Partition], l.nodes[n].ID)
		}
	}
	return targets, nil
}

// spareReplica returns the replica to remove first: one outside the ISR, or else a follower. Among those, it prefers the
// rack with the most replicas, and then the most loaded node.
func (l *layout) spareReplica(p *part) int {
	candidates := slices.DeleteFunc(slices.Clone(p.nodes), func(n int) bool { return slices.Contains(p.ISR, l.nodes[n].ID) })
	if len(candidates) == 0 {
		candidates = slices.DeleteFunc(slices.Clone(p.nodes), func(n int) bool { return l.nodes[n].ID == p.Leader })
	}
	return slices.MaxFunc(candidates, func(a, b int) int {
		return cmp.Or(cmp.Compare(l.inRack(p, a, -1), l.inRack(p, b, -1)), cmp.Compare(l.crowding(p.topic, a), l.crowding(p.topic, b)))
	})
}
