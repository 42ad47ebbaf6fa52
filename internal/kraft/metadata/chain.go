package metadata

import (
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// Chain is the order in which the replicas of a partition copy each other where its topic
// says replication.mode=chain: the leader, which is the head, and the others that are in
// sync, the last of which is the tail.
func (p *Partition) Chain() []model.NodeID {
	chain := make([]model.NodeID, 0, len(p.ISR))
	if p.Leader != model.NoNode {
		chain = append(chain, p.Leader)
	}
	for _, id := range p.Replicas {
		if id != p.Leader && slices.Contains(p.ISR, id) {
			chain = append(chain, id)
		}
	}
	return chain
}

// Before is the replica that one copies in a chain; model.NoNode if it leads, or nobody
// does. Who is not in sync copies the tail.
func (p *Partition) Before(self model.NodeID) model.NodeID {
	chain := p.Chain()
	if p.Leader == model.NoNode || p.Leader == self || !slices.Contains(p.Replicas, self) {
		return model.NoNode
	}
	if at := slices.Index(chain, self); at > 0 {
		return chain[at-1]
	}
	return chain[len(chain)-1]
}

// The roles of nodes in a chain.
const (
	Solo   = "solo"
	Head   = "head"
	Middle = "middle"
	Tail   = "tail"
)

// RoleIn is the role of a node in a chain, or "" if that is without it.
func RoleIn[N ~int32](chain []N, node N) string {
	switch at := slices.Index(chain, node); {
	case at < 0:
		return ""
	case len(chain) == 1:
		return Solo
	case at == 0:
		return Head
	case at == len(chain)-1:
		return Tail
	}
	return Middle
}
