package controller

import (
	"cmp"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// BrokerToReplace returns the broker that has been fenced for longer than delay, if it is the only one down. Several
// failures suggest a rack or network outage, where rebuilding would cause a replication storm. Brokers without
// replicas are ignored: they were replaced or drained and may stay registered forever. It must be called
// periodically.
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

// holds reports whether a broker has any replica that is not being removed.
func holds(image *metadata.Image, id model.NodeID) (any bool) {
	image.Topics("", func(t *metadata.Topic) bool {
		any = slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return stays(p, id) })
		return !any
	})
	return any
}

// stays reports whether a broker has a replica after any ongoing reassignment completes.
func stays(p *metadata.Partition, id model.NodeID) bool {
	return slices.Contains(p.Replicas, id) && !slices.Contains(p.Removing, id)
}

// maxMoving is how many partitions get new replicas at the same time.
const maxMoving = 16

// Replace starts reassigning a failed broker's replicas, a few partitions at a time, preferring a rack without a
// replica and then the least loaded broker. It is called until nothing is left to do; replicas with no target stay.
// A reassignment that waits for the failed broker is retargeted. A broker in maintenance mode is not replaced.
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
			if slices.Contains(p.Adding, gone) && !slices.Contains(p.ISR, gone) { // It never caught up, so a cancellation must not revert to it.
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

// heir chooses the broker that takes over a replica, or NoNode if all candidates already have one.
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
