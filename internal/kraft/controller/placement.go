package controller

import (
	"math/rand/v2"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// placer assigns replicas to brokers with the goals of Kafka's StripedReplicaPlacer, in order: spread across racks,
// balance evenly, prefer unfenced brokers. The leader is always unfenced.
//
// Each partition starts at the next rack and the next broker in it. After one partition per live broker, racks and
// brokers are shuffled, so that a failed broker's partitions fail over to different brokers. The shuffle is seeded
// from the cluster's partition count, so single-partition topics are also spread evenly.
type placer struct {
	racks   []rack
	live    int
	ordinal int // The ordinal of the next partition to place.
	placed  int // The partitions that this placer has placed.
	round   int // The round of the last shuffle.
}

// rack holds the brokers of one rack. All brokers without a rack are treated as one rack.
type rack struct{ live, fenced []model.NodeID }

// newPlacer returns a placer over the eligible brokers, at least one of which must be unfenced. ordinal is the
// cluster's partition count.
func newPlacer(brokers []*metadata.Broker, ordinal int) *placer {
	p := &placer{ordinal: ordinal}
	index := map[string]int{}
	for _, b := range brokers {
		name := "" // Brokers without a rack share the empty name.
		if b.Rack != nil {
			name = *b.Rack
		}
		i, known := index[name]
		if !known {
			i = len(p.racks)
			index[name], p.racks = i, append(p.racks, rack{})
		}
		if b.Fenced {
			p.racks[i].fenced = append(p.racks[i].fenced, b.ID)
		} else {
			p.racks[i].live = append(p.racks[i].live, b.ID)
			p.live++
		}
	}
	return p
}

// shuffle reorders racks and brokers for a round. The first round is unshuffled.
func (p *placer) shuffle(round int) {
	p.round = round
	random := rand.New(rand.NewPCG(uint64(round), 0))
	random.Shuffle(len(p.racks), func(i, j int) { p.racks[i], p.racks[j] = p.racks[j], p.racks[i] })
	for _, r := range p.racks {
		for _, list := range [][]model.NodeID{r.live, r.fenced} {
			random.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
		}
	}
}

// next places one partition. replicationFactor must not exceed the number of brokers.
func (p *placer) next(replicationFactor int) []model.NodeID {
	turn := p.ordinal % p.live
	// A topic may begin in the middle of a round. Every broker leads one of its partitions before the order changes.
	if round := p.ordinal / p.live; round != p.round && p.placed%p.live == 0 {
		p.shuffle(round)
	}
	p.ordinal, p.placed = p.ordinal+1, p.placed+1
	queues, first := make([][]model.NodeID, len(p.racks)), -1
	for i := range queues {
		r := p.racks[(turn+i)%len(p.racks)]
		from := turn/len(p.racks) + i
		queues[i] = append(rotated(r.live, from), rotated(r.fenced, from)...)
		if first < 0 && len(r.live) > 0 {
			first = i
		}
	}
	queues = slices.Concat(queues[first:], queues[:first])
	out := make([]model.NodeID, 0, replicationFactor)
	for i := 0; len(out) < replicationFactor; i = (i + 1) % len(queues) {
		if q := queues[i]; len(q) > 0 {
			out, queues[i] = append(out, q[0]), q[1:]
		}
	}
	return out
}

// rotated returns list rotated left by the given count.
func rotated(list []model.NodeID, by int) []model.NodeID {
	if len(list) == 0 {
		return nil
	}
	by %= len(list)
	return slices.Concat(list[by:], list[:by])
}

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
	p := newPlacer(r.preferWritable(brokers, replicationFactor), ordinal)
	out := make([][]model.NodeID, partitions)
	for i := range out {
		out[i] = p.next(replicationFactor)
	}
	return out, nil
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
