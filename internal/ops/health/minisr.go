package health

import (
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// findUnderMinISR notes the topics whose leaders reject acks=all. The minimum is capped at the replication factor.
func (h *Cluster) findUnderMinISR(meta *wire.MetadataResponse) {
	h.underMinISR = nil
	if h.Behind == 0 { // The controller's count is newer than the metadata.
		return
	}
	for _, t := range meta.Topics {
		if t.Name != nil && slices.ContainsFunc(t.Partitions, func(p wire.MetadataResponsePartition) bool {
			adding := h.adding[model.Partition{Topic: *t.Name, Index: p.PartitionIndex}]
			return p.LeaderID >= 0 && len(p.IsrNodes) < min(h.topics[*t.Name].minISR, len(p.ReplicaNodes)-len(adding))
		}) {
			h.underMinISR = append(h.underMinISR, *t.Name)
		}
	}
	h.reportIf(len(h.underMinISR) > 0, "%s", h.DescribeUnderMinISR())
}

// DescribeUnderMinISR names the topics that reject acks=all, or returns "". It needs [Cluster.Assess].
func (h *Cluster) DescribeUnderMinISR() string {
	return phrase.If(len(h.underMinISR) > 0, fmt.Sprintf("%s acks=all in partitions below min.insync.replicas (%s)",
		phrase.Plural(int64(len(h.underMinISR)), "topic rejects", "topics reject"), phrase.List(h.underMinISR)))
}
