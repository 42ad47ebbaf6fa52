package controller

import (
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/model"
)

// replicationMode is the topic setting that selects how replicas receive records.
const replicationMode = "replication.mode"

// chainAssignment assigns new partitions to the nodes of the chain that matches the topic name, or returns nil if none
// matches. The chain overrides the requested replication factor, which is -1 for the default. But if some of its nodes are
// not in the cluster, other brokers stand in for them up to that factor.
func (r Rules) chainAssignment(
	image *metadata.Image, topic string, requested planner.NewPartitions, placement *placement, configs map[string]string,
) ([][]model.NodeID, error) {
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
	if requested.Factor == -1 && len(nodes) < len(chain.Nodes) {
		factor, err := r.defaultReplicationFactor(image)
		if err != nil {
			return nil, err
		}
		requested.Factor = int(factor)
	}
	if requested.Factor = min(requested.Factor, len(chain.Nodes)); requested.Factor <= len(nodes) {
		return slices.Repeat([][]model.NodeID{nodes}, requested.Count), nil
	}
	out, err := placement.place(requested, configs)
	for i, others := range out {
		out[i] = slices.Concat(nodes, without(others, nodes))[:requested.Factor]
	}
	return out, err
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
