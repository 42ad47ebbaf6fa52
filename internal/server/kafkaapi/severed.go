package kafkaapi

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// A node that no controller has answered for a session does not know what has become of its
// partitions. Where all the others that are in sync still copy from it, nobody else leads.
// Else somebody may, or they are dead: it cannot tell. So it takes no records, which would be
// lost or never be acknowledged. It gives readers what is committed, which stays so, and
// sends who has all of that to look for another leader.

// copiers knows when each node copied from this one last.
type copiers struct {
	last sync.Map // Of model.NodeID: *atomic.Int64, nanoseconds since 1970.
}

// heard notes that a follower asks, if it is a node of the cluster.
func (c *copiers) heard(f isr.Follower, image *metadata.Image, now time.Time) {
	if f.ID == model.NoNode {
		return
	}
	at, ok := c.last.Load(f.ID)
	if !ok {
		if image.Broker(f.ID) == nil {
			return
		}
		at, _ = c.last.LoadOrStore(f.ID, new(atomic.Int64))
	}
	at.(*atomic.Int64).Store(now.UnixNano())
}

// since reports whether a node has copied since some time.
func (c *copiers) since(id model.NodeID, t time.Time) bool {
	at, ok := c.last.Load(id)
	return ok && at.(*atomic.Int64).Load() >= t.UnixNano()
}

// isSevered reports whether no controller has answered this node for a session.
func (a *API) isSevered() bool { return a.opts.Severed != nil && a.opts.Severed() }

// mayBeLedElsewhere reports whether others may have elected a leader for a partition, of
// which a severed node would not know.
func (a *API) mayBeLedElsewhere(p *metadata.Partition) bool {
	return a.lacksFollower(p, a.opts.Config.Cluster.SessionTimeout)
}

// lacksFollower reports whether a replica that could be elected has not copied from this
// node for some time.
func (a *API) lacksFollower(p *metadata.Partition, silence time.Duration) bool {
	since := a.opts.Now().Add(-silence)
	for _, members := range [][]model.NodeID{p.ISR, p.ELR} {
		for _, id := range members {
			if id != a.opts.Self && !a.copiers.since(id, since) {
				return true
			}
		}
	}
	return false
}

// doubting is a coordinator that does not answer for shards that may be led elsewhere. By
// what it knows, a producer that went on there is fenced, which would be its end, and a group
// has the offsets of before, to which a consumer would go back.
type doubting struct {
	Coordinator
	api   *API
	topic string // Whose partitions the shards are.
}

// Submit implements [Coordinator].
func (d doubting) Submit(shard int32, in any, done coordinator.Done) error {
	if d.doubts(shard) {
		return coordinator.ErrNotCoordinator
	}
	if d.api.isSevered() && asksOffsets(in) {
		done = d.confirming(shard, done)
	}
	return d.Coordinator.Submit(shard, in, done)
}

// doubts reports whether a shard may be led elsewhere.
func (d doubting) doubts(shard int32) bool {
	if !d.api.isSevered() {
		return false
	}
	t := d.api.opts.Metadata.Image().Topic(d.topic)
	return t != nil && shard >= 0 && int(shard) < len(t.Partitions) && d.api.lacksFollower(t.Partitions[shard], d.patience())
}

// patience is how long a follower may be silent: two of its fetches, or a second. That is
// less than for records, since followers go on copying until there is another leader, and
// what is answered after that is wrong.
func (d doubting) patience() time.Duration {
	c := &d.api.opts.Config.Cluster
	return min(max(2*c.Fetch.Wait, time.Second), c.SessionTimeout)
}

// confirming holds an answer back until the followers have asked anew: then none of them had
// another leader when it was made. A write needs no such thing, as it waits for them anyway.
func (d doubting) confirming(shard int32, done coordinator.Done) coordinator.Done {
	return func(answer any, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		time.AfterFunc(d.api.opts.Config.Cluster.Fetch.Wait+d.patience(), func() {
			if !d.api.isSevered() || d.doubts(shard) { // Who is back may have heard of another leader.
				done(nil, coordinator.ErrNotCoordinator)
				return
			}
			done(answer, nil)
		})
	}
}

func asksOffsets(in any) bool {
	q, ok := in.(group.Request)
	return ok && q.Body.Key() == wire.OffsetFetchKey
}
