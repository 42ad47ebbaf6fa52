package replicas

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
)

// A follower reports a new log start offset to its leader only once it is durable, because the
// leader then acknowledges DeleteRecords. The keeper does the writing, so that replication does not
// wait for it, and the replica fetcher polls for the result.

// startPoll is the shortest time that a fetch waits while a log start offset is being written.
const startPoll = 5 * time.Millisecond

// StartMoved implements [partition.Home].
func (d *disk) StartMoved(p *partition.Partition) {
	x := d.replicaOf(p)
	if x == nil {
		return
	}
	d.marks.mu.Lock()
	d.marks.mu.starts[x.ID] = x
	d.marks.mu.Unlock()
	d.wakeKeeper()
}

// pendingStarts are the replicas whose log start offset has moved and is not durable yet.
func (d *disk) pendingStarts() []*replica {
	d.marks.mu.Lock()
	defer d.marks.mu.Unlock()
	maps.DeleteFunc(d.marks.mu.starts, func(_ model.Partition, x *replica) bool { return d.replicaOf(x.Partition) == nil })
	return slices.Collect(maps.Values(d.marks.mu.starts))
}

// keepPendingStarts makes the pending log start offsets durable. Those that fail stay pending.
func (d *disk) keepPendingStarts() error {
	pending := slices.DeleteFunc(d.pendingStarts(), func(x *replica) bool { return x.Err() != nil })
	if len(pending) == 0 {
		return nil
	}
	failed := map[model.Partition]error{}
	d.keepStarts(pending, failed)
	for _, err := range failed {
		if !errors.Is(err, ErrUnknown) && !isShortage(err) { // A full disk is logged elsewhere.
			return err
		}
	}
	return nil
}

// pollStarts has the next request look again at the partitions whose log start offset is being
// written.
func (c *copier) pollStarts() {
	if len(c.keepingStart) == 0 {
		c.startWait = 0
	}
	for x := range c.keepingStart {
		c.want(x)
	}
	clear(c.keepingStart)
}

// fetchWait shortens a fetch's wait while a log start offset is being written. The wait doubles
// each time, in case the disk is slow or full.
func (c *copier) fetchWait(configured time.Duration) time.Duration {
	if len(c.keepingStart) == 0 {
		return configured
	}
	c.startWait = min(configured, max(startPoll, 2*c.startWait))
	return c.startWait
}
