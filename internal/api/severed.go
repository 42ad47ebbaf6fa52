package api

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/controller"
	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/metadata"
	"github.com/barnabas-log/barnabas/internal/replication"
	"github.com/barnabas-log/barnabas/model"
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
func (c *copiers) heard(f replication.Follower, image *metadata.Image, now time.Time) {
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
	since := a.opts.Now().Add(-a.opts.Config.Cluster.SessionTimeout)
	for _, members := range [][]model.NodeID{p.ISR, p.ELR} {
		for _, id := range members {
			if id != a.opts.Self && !a.copiers.since(id, since) {
				return true
			}
		}
	}
	return false
}

// doubting is the coordinator of transactions, which does not answer for shards that may be led
// elsewhere: by what it knows, a producer that went on there is fenced, and that would be its end.
type doubting struct {
	Coordinator
	api *API
}

// Submit implements [Coordinator].
func (d doubting) Submit(shard int32, in any, done coordinator.Done) error {
	if d.api.isSevered() {
		t := d.api.opts.Metadata.Image().Topic(controller.TransactionsTopic)
		if t != nil && shard >= 0 && int(shard) < len(t.Partitions) && d.api.mayBeLedElsewhere(t.Partitions[shard]) {
			return coordinator.ErrNotCoordinator
		}
	}
	return d.Coordinator.Submit(shard, in, done)
}
