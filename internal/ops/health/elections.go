package health

import (
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Election is the active controller's latest choice of a partition's leader.
type Election struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Leader is -1 if the controller has decided to wait.
	Leader model.NodeID `json:"leader"`
	Reason string       `json:"reason"`
}

// nameElections fills in Elections, for the topics that the caller may describe.
func (h *Cluster) nameElections(meta *wire.MetadataResponse) {
	if len(h.elections) == 0 {
		return
	}
	names := make(map[model.TopicID]*string, len(meta.Topics))
	for _, t := range meta.Topics {
		names[t.TopicID] = t.Name
	}
	for _, e := range h.elections {
		if name := names[e.TopicID]; name != nil {
			h.Elections = append(h.Elections, Election{*name, e.PartitionIndex, model.NodeID(e.LeaderID), e.Reason})
		}
	}
}
