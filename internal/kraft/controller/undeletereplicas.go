package controller

import (
	"errors"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// A drain and a removal pass over kept topics, so an undelete does for the topic what they have done for the others.

// dropIrreplaceable drops a partition's replicas on removed nodes if too few brokers are left to replace them, as a forced
// removal or a recovery has done for the other topics. The partition might never reach min.insync.replicas otherwise.
func dropIrreplaceable(image *metadata.Image, m *wire.PartitionRecord) {
	isRemoved := func(n int32) bool { return image.Broker(model.NodeID(n)) == nil }
	if complete := slices.DeleteFunc(slices.Concat(m.Isr, m.EligibleLeaderReplicas), isRemoved); len(complete) > 0 && len(m.Replicas) > image.BrokerCount() {
		metadata.RemoveLostReplicas(m, isRemoved)
	}
}

// withMissedDrains adds the moves that take an undeleted topic's replicas off drained and removed brokers. It does not
// leave them to the balancer, which may be off.
func (r Rules) withMissedDrains(image *metadata.Image, records []metadata.Record, id model.TopicID) ([]metadata.Record, error) {
	next := metadata.NewTracker(image)
	if _, err := next.Apply(image.End(), records); err != nil {
		return nil, err
	}
	t, drained := next.Image().TopicByID(id), r.effective(image).Cluster.Drained
	hasLeft := func(n model.NodeID) bool { return image.Broker(n) == nil || slices.Contains(drained, int32(n)) }
	placement, placedByFactor := r.newPlacement(image), map[int][][]model.NodeID{}
	var moves []Reassignment
	for i, p := range t.Partitions {
		target := without(p.Replicas, p.Removing)
		if !slices.ContainsFunc(target, hasLeft) {
			continue
		}
		placed, isPlaced := placedByFactor[len(target)]
		if !isPlaced { // With too few brokers the replicas stay, and status reports them.
			placed, _ = placement.place(planner.NewPartitions{Count: len(t.Partitions), Factor: len(target)}, nil)
			placedByFactor[len(target)] = placed
		}
		if placed != nil {
			replicas := fillUp(image, slices.DeleteFunc(target, hasLeft), placed[i])
			moves = append(moves, Reassignment{model.Partition{Topic: t.Name, Index: int32(i)}, replicas, planner.Adjusted})
		}
	}
	started, errs := r.Reassign(next.Image(), moves, true)
	return append(records, started...), errors.Join(errs...)
}

// fillUp adds candidates to replicas until there are as many of both. It prefers racks that have no replica yet.
func fillUp(image *metadata.Image, replicas, candidates []model.NodeID) []model.NodeID {
	isInNewRack := func(candidate model.NodeID) bool {
		return !slices.ContainsFunc(replicas, func(n model.NodeID) bool { return rackOf(image.Broker(n)) == rackOf(image.Broker(candidate)) })
	}
	for len(replicas) < len(candidates) {
		spare := without(candidates, replicas)
		replicas = append(replicas, spare[max(0, slices.IndexFunc(spare, isInNewRack))])
	}
	return replicas
}
