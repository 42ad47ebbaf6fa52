package controller

import (
	"cmp"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// Missing returns the broker that has been away for longer than delay, if it is
// the only one: where several are gone it is a rack or a network, and to copy
// all that they have would be a storm. One without copies does not count: it was
// replaced or drained, and may stay on the list for ever. It has to be asked from
// time to time.
func (l *Liveness) Missing(image *metadata.Image, delay time.Duration, now time.Time) model.NodeID {
	away := map[model.NodeID]time.Time{}
	missing, holding := model.NoNode, 0
	for _, b := range image.Brokers() {
		if !b.Fenced {
			continue
		}
		since, known := l.away[b.ID]
		if !known {
			since = now
		}
		if away[b.ID] = since; !holds(image, b.ID) {
			continue
		}
		if holding++; now.Sub(since) >= delay {
			missing = b.ID
		}
	}
	if l.away = away; holding != 1 {
		return model.NoNode
	}
	return missing
}

// holds reports whether a broker has a copy of any partition that is to stay there.
func holds(image *metadata.Image, id model.NodeID) (any bool) {
	image.Topics("", func(t *metadata.Topic) bool {
		any = slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return stays(p, id) })
		return !any
	})
	return any
}

// stays reports whether a broker has a copy when a partition's move, if any, is over.
func stays(p *metadata.Partition, id model.NodeID) bool {
	return slices.Contains(p.Replicas, id) && !slices.Contains(p.Removing, id)
}

// maxMoving is how many partitions get new replicas at the same time.
const maxMoving = 16

// Replace begins to copy what a broker has to others, some partitions at a time:
// rather into a rack that has no copy yet, then to who has least. It is asked
// again until nothing is left to do; what has nowhere to go stays. A move that
// waits for the broker would never end, and gets another goal. During its
// maintenance a broker will be back.
func (r Rules) Replace(image *metadata.Image, gone model.NodeID, now time.Time) []metadata.Record {
	if now.Before(r.effective(image).Cluster.Maintenance[int32(gone)]) {
		return nil
	}
	load, moving := map[model.NodeID]int{}, 0
	image.Topics("", func(t *metadata.Topic) bool {
		for _, p := range t.Partitions {
			for _, n := range p.Replicas {
				load[n]++
			}
			if len(without(p.Adding, p.ISR)) > 0 && !slices.Contains(p.Adding, gone) {
				moving++
			}
		}
		return true
	})
	var records []metadata.Record
	policies := r.policies(image)
	live := slices.DeleteFunc(r.open(image), func(b *metadata.Broker) bool { return r.isUnwritable(b) || r.isCordoned(image, b) })
	image.Topics("", func(t *metadata.Topic) bool {
		for i, p := range t.Partitions {
			if !stays(p, gone) || p.Leader == model.NoNode || moving >= maxMoving {
				continue
			}
			to := heir(image, live, p, gone, load)
			if to == model.NoNode {
				continue
			}
			v := revise(image, policies(t), t, int32(i))
			replicas := without(p.Replicas, p.Removing)
			replicas[slices.Index(replicas, gone)] = to
			if slices.Contains(p.Adding, gone) && !slices.Contains(p.ISR, gone) { // It never had a copy, to which a cancelled move could go back.
				v.Replicas = without(v.Replicas, []model.NodeID{gone})
			}
			v.move(replicas)
			records = append(records, v.conclude()...)
			load[to]++
			moving++
		}
		return moving < maxMoving
	})
	return records
}

// heir chooses who gets the copy of a partition that another broker has, or
// NoNode if all have one.
func heir(image *metadata.Image, live []*metadata.Broker, p *metadata.Partition, gone model.NodeID, load map[model.NodeID]int) model.NodeID {
	shared := func(b *metadata.Broker) int {
		if b.Rack != nil && slices.ContainsFunc(p.Replicas, func(n model.NodeID) bool {
			other := image.Broker(n)
			return n != gone && stays(p, n) && other != nil && other.Rack != nil && *other.Rack == *b.Rack
		}) {
			return 1
		}
		return 0
	}
	able := slices.DeleteFunc(slices.Clone(live), func(b *metadata.Broker) bool { return b.ID == gone || slices.Contains(p.Replicas, b.ID) })
	if len(able) == 0 {
		return model.NoNode
	}
	return slices.MinFunc(able, func(a, b *metadata.Broker) int {
		return cmp.Or(cmp.Compare(shared(a), shared(b)), cmp.Compare(load[a.ID], load[b.ID]))
	}).ID
}
