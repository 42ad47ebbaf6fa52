package kafkaapi

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/coordinator/share"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// A node is isolated when it has lost its lease or its session with the controller. It then cannot know the state of
// its partitions. If all other in-sync replicas of a partition still fetch from the node, no other leader can exist.
// Otherwise those replicas may have a new leader or may be down, and the node cannot tell which. It then rejects
// writes, which would be lost or never acknowledged. It still serves committed records, which remain committed. A
// consumer that has read all of them is told to look for another leader.

// leadership reports whether this node may have lost the leadership of a partition without learning of it, because the
// node is isolated.
type leadership struct {
	*nodeView
	isolated func() bool

	followers followerActivity
}

// followerActivity tracks the latest time at which each follower is known to have followed this node.
//
// The arrival of a fetch proves nothing: it may have waited in a socket while this process was paused. But a follower
// sends a fetch only after it has the previous response, so the fetch counts from when that response was sent.
type followerActivity struct {
	last sync.Map // Maps model.NodeID to an *atomic.Int64 of Unix nanoseconds.
}

// recordFetch records that a follower sent a fetch after the given time, if it is a registered broker.
func (c *followerActivity) recordFetch(f isr.Follower, image *metadata.Image, after int64) {
	at, ok := c.last.Load(f.ID)
	if !ok {
		if image.Broker(f.ID) == nil {
			return
		}
		at, _ = c.last.LoadOrStore(f.ID, new(atomic.Int64))
	}
	last := at.(*atomic.Int64)
	for old := last.Load(); old < after && !last.CompareAndSwap(old, after); {
		old = last.Load()
	}
}

// lastResponse returns when the response before a follower's fetch was sent, in Unix nanoseconds, or nil if the fetch
// says nothing about whom the follower follows. Fetches without a session, such as the reports of a chain, are
// sequential on their connection. An empty one only interrupts a long poll, which it does not wait for.
func (f *fetchOp) lastResponse() *atomic.Int64 {
	switch {
	case f.isolation != partition.ReadToLogEnd:
		return nil
	case f.inSession != nil:
		return &f.inSession.lastResponse
	case len(f.parts) > 0:
		return &f.state.lastSessionlessResponse
	}
	return nil
}

// fetchedSince reports whether a follower has fetched since t.
func (c *followerActivity) fetchedSince(id model.NodeID, t time.Time) bool {
	at, ok := c.last.Load(id)
	return ok && at.(*atomic.Int64).Load() >= t.UnixNano()
}

// isIsolated reports whether this node has lost its lease or its session.
func (l *leadership) isIsolated() bool { return l.isolated != nil && l.isolated() }

// mayBeLedElsewhere reports whether a partition may have a new leader that an isolated node would not know of. A
// new leader takes all followers with it, so the silence of all counts sooner than that of one.
func (l *leadership) mayBeLedElsewhere(p *metadata.Partition) bool {
	now, session := l.now(), l.config.Cluster.SessionTimeout
	since := now.Add(-max(nodehealth.Lease(session), l.followerTimeout()))
	isDeserted := len(p.ISR) > 1 && !slices.ContainsFunc(p.ISR, func(id model.NodeID) bool { return l.followers.fetchedSince(id, since) })
	return isDeserted || l.lacksFollower(p, now.Add(-session))
}

// certainty is what a leader knows about state that a successor can overwrite, such as committed offsets and
// acknowledgements.
type certainty uint8

const (
	stateIsCurrent certainty = iota
	stateAwaitsFollowers
	stateMayBeStale
)

// certaintyAt tells whether a partition had no other leader at the given time. An isolated node knows that once all
// electable replicas have fetched again. A demoted leader is replaced one partition at a time while its followers go on
// fetching, and may be slow to learn of it.
func (l *leadership) certaintyAt(p *metadata.Partition, at time.Time) certainty {
	switch {
	case p.SteppingDown && slices.Contains(p.Demoted, l.self):
		return stateMayBeStale
	case !l.isIsolated():
		return stateIsCurrent
	case l.lacksFollower(p, l.now().Add(-l.followerTimeout())):
		return stateMayBeStale
	case l.lacksFollower(p, at):
		return stateAwaitsFollowers
	}
	return stateIsCurrent
}

// followerTimeout is how long a follower may go without fetching: two fetch waits, but at least a second.
func (l *leadership) followerTimeout() time.Duration {
	c := &l.config.Cluster
	return min(max(2*c.Fetch.Wait, time.Second), c.SessionTimeout)
}

// followerPoll is how often a request that awaits the followers checks for their fetches.
const followerPoll = 10 * time.Millisecond

// confirm reports whether a leader epoch was a partition's latest at the time of the call. It may wait for the followers.
func (l *leadership) confirm(id model.Partition, epoch model.Epoch) bool {
	began := l.now()
	// A node that reconnects meanwhile may learn of another leader.
	for p := l.partition(id); p != nil && p.LeaderEpoch == epoch; p = l.partition(id) {
		if c := l.certaintyAt(p, began); c != stateAwaitsFollowers {
			return c == stateIsCurrent
		}
		time.Sleep(followerPoll)
	}
	return false
}

// partition returns a partition's metadata, or nil.
func (l *leadership) partition(id model.Partition) *metadata.Partition {
	if t := l.image().Topic(id.Topic); t != nil && id.Index >= 0 && int(id.Index) < len(t.Partitions) {
		return t.Partitions[id.Index]
	}
	return nil
}

// lacksFollower reports whether an electable replica has not fetched from this node since the given time.
func (l *leadership) lacksFollower(p *metadata.Partition, since time.Time) bool {
	for _, members := range [][]model.NodeID{p.ISR, p.ELR} {
		for _, id := range members {
			if id != l.self && !l.followers.fetchedSince(id, since) {
				return true
			}
		}
	}
	return false
}

// leaseGuard is a Coordinator that rejects requests for shards that may have another leader. A coordinator with
// stale state could fatally fence a producer that has moved to the new coordinator, or rewind a consumer to old
// committed offsets.
type leaseGuard struct {
	Coordinator
	leadership *leadership
	topic      string // The coordinator's internal topic.
}

// Submit implements [Coordinator].
func (d leaseGuard) Submit(shard int32, in any, done coordinator.Done) error {
	id := model.Partition{Topic: d.topic, Index: shard}
	if p := d.leadership.partition(id); p != nil {
		switch c := d.leadership.certaintyAt(p, d.leadership.now()); {
		case c == stateMayBeStale:
			return coordinator.ErrNotCoordinator
		case c == stateAwaitsFollowers && readsOffsets(in): // Writes wait for the followers anyway.
			done = d.afterConfirmation(id, p.LeaderEpoch, done)
		}
	}
	return d.Coordinator.Submit(shard, in, done)
}

// afterConfirmation delays a response until this node is known to have led the shard when the response was built.
func (d leaseGuard) afterConfirmation(id model.Partition, epoch model.Epoch, done coordinator.Done) coordinator.Done {
	return func(resp any, err error) {
		go func() {
			if err == nil && !d.leadership.confirm(id, epoch) {
				resp, err = nil, coordinator.ErrNotCoordinator
			}
			done(resp, err)
		}()
	}
}

// readsOffsets reports whether a request reads the position from which consumers continue.
func readsOffsets(in any) bool {
	switch q := in.(type) {
	case group.Request:
		return q.Body.Key() == wire.OffsetFetchKey
	case *share.Operation:
		return q.API == wire.ReadShareGroupStateKey || q.API == wire.ReadShareGroupStateSummaryKey
	}
	return false
}
