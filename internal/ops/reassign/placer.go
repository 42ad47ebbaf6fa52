package reassign

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/ops/balance"
	"github.com/barnabas-log/barnabas/model"
)

// placer chooses the nodes for a changed replication factor, and tracks the replica count of each node.
type placer struct {
	open     []model.NodeID // The nodes that accept replicas.
	rack     map[model.NodeID]string
	replicas map[model.NodeID]int
}

func newPlacer() *placer {
	return &placer{rack: map[model.NodeID]string{}, replicas: map[model.NodeID]int{}}
}

func (p *placer) addNode(n balance.Node) {
	if p.rack[n.ID] = n.Rack; !n.Closed {
		p.open = append(p.open, n.ID)
	}
}

func (p *placer) count(replicas []model.NodeID) {
	for _, n := range replicas {
		p.replicas[n]++
	}
}

func (p *placer) checkFactor(factor int) error {
	if len(p.open) < factor {
		return fmt.Errorf("replication factor %d needs as many nodes, but there are %d", factor, len(p.open))
	}
	return nil
}

// byCrowding orders nodes by the number of a partition's replicas in their rack, and then by their replica count.
func (p *placer) byCrowding(replicas []model.NodeID) func(a, b model.NodeID) int {
	perRack := map[string]int{}
	for _, n := range replicas {
		perRack[p.rack[n]]++
	}
	return func(a, b model.NodeID) int {
		return cmp.Or(cmp.Compare(perRack[p.rack[a]], perRack[p.rack[b]]), cmp.Compare(p.replicas[a], p.replicas[b]))
	}
}

// extend adds nodes until the replication factor is reached. It prefers racks without a replica, then the nodes with
// the fewest replicas.
func (p *placer) extend(replicas []model.NodeID, factor int) []model.NodeID {
	replicas = slices.Clone(replicas)
	for len(replicas) < factor {
		free := slices.DeleteFunc(slices.Clone(p.open), func(n model.NodeID) bool { return slices.Contains(replicas, n) })
		next := slices.MinFunc(free, p.byCrowding(replicas))
		p.replicas[next]++
		replicas = append(replicas, next)
	}
	return replicas
}

// shrink removes nodes until the replication factor is reached. It keeps the leader, and removes replicas outside the ISR
// first, then those in the racks with the most replicas, then those on the nodes with the most replicas.
func (p *placer) shrink(replicas, inSync []model.NodeID, leader model.NodeID, factor int) []model.NodeID {
	replicas = slices.Clone(replicas)
	for len(replicas) > factor {
		candidates := slices.DeleteFunc(slices.Clone(replicas), func(n model.NodeID) bool { return slices.Contains(inSync, n) })
		if len(candidates) == 0 {
			candidates = slices.DeleteFunc(slices.Clone(replicas), func(n model.NodeID) bool { return n == leader })
		}
		removed := slices.MaxFunc(candidates, p.byCrowding(replicas))
		p.replicas[removed]--
		replicas = slices.DeleteFunc(replicas, func(n model.NodeID) bool { return n == removed })
	}
	return replicas
}
