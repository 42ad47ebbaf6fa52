package controller

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/model"
)

// place chooses the replicas of new partitions. ordinal is the cluster's partition count.
func (r Rules) place(image *metadata.Image, ordinal, partitions, replicationFactor int) ([][]model.NodeID, error) {
	brokers := slices.DeleteFunc(r.usableBrokers(image), func(b *metadata.Broker) bool { return r.isCordoned(image, b) })
	switch {
	case !slices.ContainsFunc(brokers, func(b *metadata.Broker) bool { return !b.Fenced }):
		return nil, reject(ErrInvalidReplication,
			"Unable to replicate the partition %d time(s): All brokers are currently fenced, or have all their log directories cordoned.", replicationFactor)
	case replicationFactor > len(brokers):
		return nil, reject(ErrInvalidReplication,
			"Unable to replicate the partition %d time(s): The target replication factor of %d cannot be reached because only %d broker(s) are registered or some brokers have all their log directories cordoned.",
			replicationFactor, replicationFactor, len(brokers))
	}
	p := r.newPlacer(r.preferWritable(brokers, replicationFactor), ordinal)
	out := make([][]model.NodeID, partitions)
	for i := range out {
		out[i] = p.Next(replicationFactor)
	}
	return out, nil
}

// newPlacer returns a placer over brokers, at least one of which must be unfenced. If some have room to spare, those that
// are nearly full are used last in their racks, like fenced ones.
func (r Rules) newPlacer(brokers []*metadata.Broker, ordinal int) *planner.Placer {
	isNearlyFull := func(b *metadata.Broker) bool { return r.IsNearlyFull != nil && r.IsNearlyFull(b.ID) }
	anyHasRoom := slices.ContainsFunc(brokers, func(b *metadata.Broker) bool { return !b.Fenced && !isNearlyFull(b) })
	nodes := make([]planner.Node, len(brokers))
	for i, b := range brokers {
		nodes[i] = planner.Node{ID: b.ID, Rack: rackOf(b), Down: b.Fenced || anyHasRoom && isNearlyFull(b)}
	}
	return planner.NewPlacer(nodes, ordinal)
}

func rackOf(b *metadata.Broker) string {
	if b.Rack == nil {
		return ""
	}
	return *b.Rack
}

// usableBrokers returns the brokers that may get replicas: all except those in controlled shutdown or being drained.
func (r Rules) usableBrokers(image *metadata.Image) []*metadata.Broker {
	drained := r.effective(image).Cluster.Drained
	return slices.DeleteFunc(image.Brokers(), func(b *metadata.Broker) bool {
		return b.Stopping && !b.Fenced || slices.Contains(drained, int32(b.ID))
	})
}

// unfencedBrokers returns the usable brokers that are unfenced.
func (r Rules) unfencedBrokers(image *metadata.Image) []*metadata.Broker {
	return slices.DeleteFunc(r.usableBrokers(image), func(b *metadata.Broker) bool { return b.Fenced })
}

// minBrokersForReplication is the cluster size from which the default replication factor is 3, so that one broker
// can fail without data loss or downtime.
const minBrokersForReplication = 3

// defaultReplicationFactor returns the default replication factor. Kafka's default of 1 applies while only one
// broker is live, however many are registered.
func (r Rules) defaultReplicationFactor(image *metadata.Image) int16 {
	if r.Config.ReplicationGiven || !r.canReplicateByDefault(image) {
		return r.Config.ReplicationFactor
	}
	return minBrokersForReplication
}

func (r Rules) canReplicateByDefault(image *metadata.Image) bool {
	return len(r.usableBrokers(image)) >= minBrokersForReplication && len(r.unfencedBrokers(image)) >= minBrokersForReplication-1
}
