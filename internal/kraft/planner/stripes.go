package planner

import (
	"math/rand/v2"
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// stripes is a first placement of new partitions, with the goals of Kafka's StripedReplicaPlacer, in order: spread across
// racks, balance evenly, prefer unfenced brokers. The leader is always unfenced.
//
// Each partition starts at the next rack and the next broker in it. After one partition per live broker, racks and
// brokers are shuffled, so that a failed broker's partitions fail over to different brokers. The shuffle is seeded
// from the cluster's partition count, so single-partition topics are also spread evenly.
type stripes struct {
	racks   []rack
	live    int
	ordinal int // The ordinal of the next partition to place.
	placed  int // The partitions placed so far.
	round   int // The round of the last shuffle.
}

// rack holds the brokers of one rack. All brokers without a rack are treated as one rack.
type rack struct{ live, fenced []model.NodeID }

// newStripes returns stripes over the eligible brokers, at least one of which must be unfenced. ordinal is the
// cluster's partition count.
func newStripes(brokers []Node, ordinal int) *stripes {
	p := &stripes{ordinal: ordinal}
	index := map[string]int{}
	for _, b := range brokers {
		i, known := index[b.Rack]
		if !known {
			i = len(p.racks)
			index[b.Rack], p.racks = i, append(p.racks, rack{})
		}
		if b.Down {
			p.racks[i].fenced = append(p.racks[i].fenced, b.ID)
		} else {
			p.racks[i].live = append(p.racks[i].live, b.ID)
			p.live++
		}
	}
	return p
}

// shuffle reorders racks and brokers for a round. The first round is unshuffled.
func (p *stripes) shuffle(round int) {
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
func (p *stripes) next(replicationFactor int) []model.NodeID {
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
