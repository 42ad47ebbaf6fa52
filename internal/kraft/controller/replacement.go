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
func (l *Liveness) BrokerToReplace(image *metadata.Image, delay time.Duration, now time.Time) model.NodeID {
	fencedSince := map[model.NodeID]time.Time{}
	missing, holding := model.NoNode, 0
	for _, b := range image.Brokers() {
		if !b.Fenced {
			continue
		}
		since, known := l.fencedSince[b.ID]
		if !known {
			since = now
		}
		if fencedSince[b.ID] = since; !hasReplicas(image, b.ID) {
			continue
		}
		if holding++; now.Sub(since) >= delay {
			missing = b.ID
		}
	}
	if l.fencedSince = fencedSince; holding != 1 {
		return model.NoNode
	}
	return missing
}

// hasReplicas reports whether a broker has any replica that is not being removed.
func hasReplicas(image *metadata.Image, id model.NodeID) (found bool) {
	image.Topics("", func(t *metadata.Topic) bool {
		found = slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return remainsReplica(p, id) })
		return !found
	})
	return found
}

// remainsReplica reports whether a broker has a replica after any ongoing reassignment completes.
func remainsReplica(p *metadata.Partition, id model.NodeID) bool {
	return slices.Contains(p.Replicas, id) && !slices.Contains(p.Removing, id)
}

// maxConcurrentReplacements is how many partitions get new replicas at the same time.
const maxConcurrentReplacements = 16

// ReplaceBroker starts reassigning a failed broker's replicas, a few partitions at a time. The controller calls it
// periodically, and it returns no records while maxConcurrentReplacements partitions are moving. It prefers a broker
// in a rack without a replica, and then the least loaded broker. A replica stays in place if no broker can take it.
// A reassignment that waits for the failed broker is retargeted. A broker in maintenance mode is not replaced.
func (r Rules) ReplaceBroker(image *metadata.Image, failed model.NodeID, now time.Time) []metadata.Record {
	if now.Before(r.effective(image).Cluster.Maintenance[int32(failed)]) {
		return nil
	}
	load, moving := map[model.NodeID]int{}, 0
	image.Topics("", func(t *metadata.Topic) bool {
		for _, p := range t.Partitions {
			for _, n := range p.Replicas {
				load[n]++
			}
			if len(without(p.Adding, p.ISR)) > 0 && !slices.Contains(p.Adding, failed) {
				moving++
			}
		}
		return true
	})
	var records []metadata.Record
	policies := r.policies(image)
	live := slices.DeleteFunc(r.unfencedBrokers(image), func(b *metadata.Broker) bool { return r.isUnwritable(b) || r.isCordoned(image, b) })
	image.Topics("", func(t *metadata.Topic) bool {
		for i, p := range t.Partitions {
			if !remainsReplica(p, failed) || p.Leader == model.NoNode || moving >= maxConcurrentReplacements {
				continue
			}
			to := replacementBroker(image, live, p, failed, load)
			if to == model.NoNode {
				continue
			}
			v := newPartitionUpdate(image, policies(t), t, int32(i))
			replicas := without(p.Replicas, p.Removing)
			replicas[slices.Index(replicas, failed)] = to
			if slices.Contains(p.Adding, failed) && !slices.Contains(p.ISR, failed) { // The failed replica never caught up, so cancelling the reassignment must not revert to it.
				v.Replicas = without(v.Replicas, []model.NodeID{failed})
			}
			v.startReassignment(replicas)
			records = append(records, v.build()...)
			load[to]++
			moving++
		}
		return moving < maxConcurrentReplacements
	})
	return records
}

// replacementBroker chooses the broker that takes over a replica, or NoNode if all candidates already have one.
func replacementBroker(image *metadata.Image, live []*metadata.Broker, p *metadata.Partition, failed model.NodeID, load map[model.NodeID]int) model.NodeID {
	shared := func(b *metadata.Broker) int {
		if b.Rack != nil && slices.ContainsFunc(p.Replicas, func(n model.NodeID) bool {
			other := image.Broker(n)
			return n != failed && remainsReplica(p, n) && other != nil && other.Rack != nil && *other.Rack == *b.Rack
		}) {
			return 1
		}
		return 0
	}
	candidates := slices.DeleteFunc(slices.Clone(live), func(b *metadata.Broker) bool { return b.ID == failed || slices.Contains(p.Replicas, b.ID) })
	if len(candidates) == 0 {
		return model.NoNode
	}
	return slices.MinFunc(candidates, func(a, b *metadata.Broker) int {
		return cmp.Or(cmp.Compare(shared(a), shared(b)), cmp.Compare(load[a.ID], load[b.ID]))
	}).ID
}
