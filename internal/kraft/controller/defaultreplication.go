package controller

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// A topic keeps its replication factor, so the defaults depend on the cluster's intended size, and not on which brokers
// happen to be up when the topic is created.

// minBrokersForReplication is the cluster size from which the default replication factor is 3, so that one broker
// can fail without data loss or downtime.
const minBrokersForReplication = 3

// intendedSize returns the number of brokers that the cluster has once all have started.
func (r Rules) intendedSize(image *metadata.Image) int {
	return len(r.usableBrokers(image)) + len(r.ExpectedBrokers(image))
}

// ExpectedBrokers returns the voters of a forming cluster that have yet to register as brokers. With dedicated
// controllers or Kafka's it returns none, because the voters then say nothing about the brokers.
func (r Rules) ExpectedBrokers(image *metadata.Image) []model.NodeID {
	if r.Voters == nil || r.Config.Cluster.ControllerOnly || r.Config.Cluster.Observer || image.HasControllerRegistrations() {
		return nil
	}
	return slices.DeleteFunc(r.Voters(), func(id model.NodeID) bool { return image.Broker(id) != nil })
}

// defaultReplicationFactor returns the default replication factor. It fails with a retriable error while that needs
// brokers that have yet to register.
func (r Rules) defaultReplicationFactor(image *metadata.Image) (int16, error) {
	switch {
	case r.Config.ReplicationGiven || r.intendedSize(image) < minBrokersForReplication:
		return r.Config.ReplicationFactor, nil
	case len(r.usableBrokers(image)) < minBrokersForReplication:
		return 0, reject(wire.NotEnoughReplicas,
			"The default replication factor is %d, but the voters %v have not registered as brokers yet. Try again once they have started, or specify a replication factor.",
			minBrokersForReplication, r.ExpectedBrokers(image))
	}
	return minBrokersForReplication, nil
}

// stateReplicationFactor returns the replication factor of a coordinator's topic. In a cluster of fewer than three brokers
// it falls back to 1, which can later grow to 3. It avoids 2, because losing either replica would then make the groups
// unavailable.
func (r Rules) stateReplicationFactor(image *metadata.Image, configured int16) int16 {
	switch size := r.intendedSize(image); {
	case int(configured) <= size:
		return configured
	case size >= minBrokersForReplication:
		return minBrokersForReplication
	}
	return 1
}
