package controller

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/model"
)

// placement places the new partitions of one request.
type placement struct {
	rules Rules
	image *metadata.Image
	// ordinal is the cluster's partition count, including the topics that the request has created so far.
	ordinal int
	brokers []*metadata.Broker
	placer  *planner.Placer // Nil until the first use.
}

func (r Rules) newPlacement(image *metadata.Image) *placement {
	brokers := slices.DeleteFunc(r.usableBrokers(image), func(b *metadata.Broker) bool { return r.isCordoned(image, b) })
	return &placement{rules: r, image: image, ordinal: image.PartitionCount(), brokers: brokers}
}

// place chooses the replicas of new partitions. configs are those of their topic.
func (p *placement) place(t planner.NewPartitions, configs map[string]string) ([][]model.NodeID, error) {
	switch {
	case !slices.ContainsFunc(p.brokers, func(b *metadata.Broker) bool { return isLive(p.image, b.ID) }):
		return nil, reject(ErrInvalidReplication,
			"Unable to replicate the partition %d time(s): All brokers are currently fenced, or have all their log directories cordoned.", t.Factor)
	case t.Factor > len(p.brokers):
		return nil, reject(ErrInvalidReplication,
			"Unable to replicate the partition %d time(s): The target replication factor of %d cannot be reached because only %d broker(s) are registered or some brokers have all their log directories cordoned.",
			t.Factor, t.Factor, len(p.brokers))
	}
	if p.placer == nil {
		p.placer = p.rules.newPlacer(p.image, p.brokers)
	}
	t.Ordinal, t.LeaderRacks = p.ordinal, p.rules.effective(p.image).Cluster.Balancer.LeaderRacks
	if racks, isSet := leaderRacksIn(configs); isSet {
		t.LeaderRacks = racks
	}
	return p.placer.Place(t), nil
}

// newPlacer returns a placer over brokers, at least one of which must be live.
func (r Rules) newPlacer(image *metadata.Image, brokers []*metadata.Broker) *planner.Placer {
	nodes := make([]planner.Node, len(brokers))
	for i, b := range brokers {
		nodes[i] = planner.Node{ID: b.ID, Rack: rackOf(b), Down: !isLive(image, b.ID), Unwritable: r.isUnwritable(b), Demoted: b.IsDemoted()}
	}
	var rooms map[model.NodeID]planner.Room
	if r.Rooms != nil {
		rooms = r.Rooms()
	}
	policy, _ := r.BalancerPolicy(image)
	return planner.NewPlacer(nodes, rooms, image.Assignments, policy)
}

func rackOf(b *metadata.Broker) string {
	if b.Rack == nil {
		return ""
	}
	return *b.Rack
}

// usableBrokers returns the brokers that may get replicas: all except those being drained. A broker that is down or
// stopping is expected to return.
func (r Rules) usableBrokers(image *metadata.Image) []*metadata.Broker {
	drained := r.effective(image).Cluster.Drained
	return slices.DeleteFunc(image.Brokers(), func(b *metadata.Broker) bool { return slices.Contains(drained, int32(b.ID)) })
}

// unfencedBrokers returns the usable brokers that are neither fenced nor stopping.
func (r Rules) unfencedBrokers(image *metadata.Image) []*metadata.Broker {
	return slices.DeleteFunc(r.usableBrokers(image), func(b *metadata.Broker) bool { return !isLive(image, b.ID) })
}
