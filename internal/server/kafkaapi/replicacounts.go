package kafkaapi

import (
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// addReplicaCounts counts the partitions and replicas of all topics. Metadata omits the topics that the caller may
// not describe, so a client cannot tell from it whether a cluster is healthy or a node is empty. The counts name no
// topic.
func (h *quorumHandler) addReplicaCounts(c *call, r *wire.DescribeQuorumResponse) {
	nodes := map[model.NodeID]*wire.DescribeQuorumResponseReplicaCount{}
	r.PartitionCount = 0
	h.image().Topics("", func(t *metadata.Topic) bool {
		hidden := !h.auth.isVisible(c, acl.Topic, t.Name)
		for _, p := range t.Partitions {
			r.PartitionCount++
			r.OfflinePartitionCount += oneIf(p.Leader == model.NoNode)
			r.UnderReplicatedPartitionCount += oneIf(len(p.ISR) < p.ReplicationFactor())
			for _, id := range p.Replicas {
				n := nodes[id]
				if n == nil {
					n = &wire.DescribeQuorumResponseReplicaCount{NodeID: int32(id)}
					nodes[id] = n
				}
				n.Replicas++
				n.Adding += oneIf(slices.Contains(p.Adding, id) && !slices.Contains(p.ISR, id))
				n.Leaders += oneIf(p.Leader == id)
				n.OutOfSync += oneIf(!slices.Contains(p.ISR, id) && !slices.Contains(p.Adding, id))
				n.Hidden += oneIf(hidden)
			}
		}
		return true
	})
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		r.ReplicaCounts = append(r.ReplicaCounts, *nodes[id])
	}
}

func oneIf(condition bool) int32 {
	if condition {
		return 1
	}
	return 0
}
