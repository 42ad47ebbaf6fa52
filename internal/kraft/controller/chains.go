package controller

import (
	"maps"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// replicationMode is the topic setting that selects how replicas receive records.
const replicationMode = "replication.mode"

// chainAssignment assigns new partitions to the nodes of the chain that matches the topic name, or returns nil if none
// matches. The chain overrides a requested replication factor.
func (r Rules) chainAssignment(image *metadata.Image, topic string, partitions int) ([][]model.NodeID, error) {
	chain := r.effective(image).Cluster.ChainOf(topic)
	if chain == nil {
		return nil, nil
	}
	var nodes []model.NodeID
	for _, n := range chain.Nodes {
		if image.Broker(model.NodeID(n)) != nil {
			nodes = append(nodes, model.NodeID(n))
		}
	}
	if !anyLive(image, nodes) {
		return nil, reject(ErrInvalidReplication, "The topic belongs to the chain %s, none of whose nodes is up.", chain.Name)
	}
	out := make([][]model.NodeID, partitions)
	for i := range out {
		out[i] = nodes
	}
	return out, nil
}

// withChainMode sets replication.mode=chain on a new topic that belongs to a chain, unless the request sets the mode or
// an assignment.
func (r Rules) withChainMode(image *metadata.Image, s *TopicSpec, configs map[string]string) map[string]string {
	if _, isSet := configs[replicationMode]; isSet || len(s.Assignment) > 0 || r.effective(image).Cluster.ChainOf(s.Name) == nil {
		return configs
	}
	chained := maps.Clone(configs)
	if chained == nil {
		chained = map[string]string{}
	}
	chained[replicationMode] = "chain"
	return chained
}
