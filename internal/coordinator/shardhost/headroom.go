package shardhost

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// MemoryAfterFailure estimates what the coordinators would hold after the failure of the node that is worst for them. Names
// are hashed to shards, so the shards that this node would take over are about as large as its own.
func (h *Host) MemoryAfterFailure() int64 {
	image, held, ids := h.opts.Image(), h.Memory.Held(), h.Memory.HeldByIDs()
	added, worst := map[model.NodeID]int64{}, int64(0)
	for name, bytes := range map[string]int64{metadata.TransactionsTopic: ids, metadata.OffsetsTopic: max(0, held-ids)} {
		led, inherited := shardsOf(image.Topic(name), h.opts.Self)
		for from, shards := range inherited {
			added[from] += bytes * shards / max(led, 1)
			worst = max(worst, added[from])
		}
	}
	return held + worst
}

// shardsOf counts the partitions of t that a node leads, and those that it would take over from each other leader.
func shardsOf(t *metadata.Topic, node model.NodeID) (led int64, inherited map[model.NodeID]int64) {
	if t == nil {
		return 0, nil
	}
	inherited = map[model.NodeID]int64{}
	for _, p := range t.Partitions {
		next := slices.IndexFunc(p.Replicas, func(n model.NodeID) bool { return n != p.Leader && slices.Contains(p.ISR, n) })
		if p.Leader == node {
			led++
		} else if next >= 0 && p.Replicas[next] == node {
			inherited[p.Leader]++
		}
	}
	return led, inherited
}
