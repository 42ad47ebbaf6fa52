package controller

import (
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// placer gives partitions to brokers, with the goals of Kafka's
// StripedReplicaPlacer: no two replicas in one rack while there are others, then
// as even a share as can be, then rather brokers that live. A leader must live.
//
// Each partition begins with the next rack, and in it with the next broker. After
// as many partitions as brokers live, all are shuffled: so the leaders of a broker
// that dies go to different others. Chance comes from the number of the partition,
// so that topics of one partition are dealt out evenly, too.
type placer struct {
	racks   []rack
	live    int
	ordinal int // Of the next partition.
	round   int // The one that racks and brokers are mixed for.
}

// rack has the brokers of one rack. Those without a rack are in one together.
type rack struct{ live, fenced []model.NodeID }

// newPlacer returns a placer over the brokers that may be given replicas, at least
// one of which lives. ordinal is how many partitions there are.
func newPlacer(brokers []*metadata.Broker, ordinal int) *placer {
	p := &placer{ordinal: ordinal}
	index := map[string]int{}
	for _, b := range brokers {
		name := "" // A rack has a name, if it is one.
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

// shuffle mixes racks and brokers for a round. The first one takes them in order.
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

// next places one partition. There are at least as many brokers as copies.
func (p *placer) next(copies int) []model.NodeID {
	turn := p.ordinal % p.live
	if round := p.ordinal / p.live; round != p.round {
		p.shuffle(round)
	}
	p.ordinal++
	queues, first := make([][]model.NodeID, len(p.racks)), -1
	for i := range queues {
		r := p.racks[(turn+i)%len(p.racks)]
		from := turn/len(p.racks) + i
		queues[i] = append(turned(r.live, from), turned(r.fenced, from)...)
		if first < 0 && len(r.live) > 0 {
			first = i
		}
	}
	queues = slices.Concat(queues[first:], queues[:first])
	out := make([]model.NodeID, 0, copies)
	for i := 0; len(out) < copies; i = (i + 1) % len(queues) {
		if q := queues[i]; len(q) > 0 {
			out, queues[i] = append(out, q[0]), q[1:]
		}
	}
	return out
}

// turned returns a list that begins with element by, counted round and round.
func turned(list []model.NodeID, by int) []model.NodeID {
	if len(list) == 0 {
		return nil
	}
	by %= len(list)
	return slices.Concat(list[by:], list[:by])
}

// place chooses the replicas of new partitions. ordinal is how many there are.
func (r Rules) place(image *metadata.Image, ordinal, partitions, copies int) ([][]model.NodeID, error) {
	brokers := slices.DeleteFunc(r.usable(image), func(b *metadata.Broker) bool { return r.isCordoned(image, b) })
	switch {
	case !slices.ContainsFunc(brokers, func(b *metadata.Broker) bool { return !b.Fenced }):
		return nil, refuse(ErrInvalidReplication,
			"Unable to replicate the partition %d time(s): All brokers are currently fenced, or have all their log directories cordoned.", copies)
	case copies > len(brokers):
		return nil, refuse(ErrInvalidReplication,
			"Unable to replicate the partition %d time(s): The target replication factor of %d cannot be reached because only %d broker(s) are registered or some brokers have all their log directories cordoned.",
			copies, copies, len(brokers))
	}
	p := newPlacer(r.preferWritable(brokers, copies), ordinal)
	out := make([][]model.NodeID, partitions)
	for i := range out {
		out[i] = p.next(copies)
	}
	return out, nil
}

// usable are the brokers that may be given replicas: all but those that stop, and
// those that are being emptied.
func (r Rules) usable(image *metadata.Image) []*metadata.Broker {
	drained := r.effective(image).Cluster.Drained
	return slices.DeleteFunc(image.Brokers(), func(b *metadata.Broker) bool {
		return b.Stopping && !b.Fenced || slices.Contains(drained, int32(b.ID))
	})
}

// open are those of them that live.
func (r Rules) open(image *metadata.Image) []*metadata.Broker {
	return slices.DeleteFunc(r.usable(image), func(b *metadata.Broker) bool { return b.Fenced })
}

// manyNodes is from how many nodes on partitions get as many copies, unless
// somebody says otherwise: one may die, and nothing is lost or stands still.
const manyNodes = 3

// copies is how many copies a partition gets of which nobody says it. Kafka's 1
// holds while only one node lives, whatever was registered once.
func (r Rules) copies(image *metadata.Image) int16 {
	if r.Config.ReplicationGiven || !r.isMany(image) {
		return r.Config.ReplicationFactor
	}
	return manyNodes
}

func (r Rules) isMany(image *metadata.Image) bool {
	return len(r.usable(image)) >= manyNodes && len(r.open(image)) >= manyNodes-1
}

// safe adds to a topic's own settings that two copies must have a record before
// it counts, where there are three or more and nobody said anything.
func (r Rules) safe(image *metadata.Image, configs map[string]string, copies int) map[string]string {
	if _, said := configs[minISR]; said || r.Config.MinISRGiven || copies < manyNodes || r.effective(image).Topic.MinISR > 1 {
		return configs
	}
	safe := maps.Clone(configs)
	if safe == nil {
		safe = map[string]string{}
	}
	safe[minISR] = "2"
	return safe
}
