package replicas

import (
	"errors"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// A follower reports a new log start offset to its leader only once it is durable, because the
// leader then acknowledges DeleteRecords. The maintenance loop does the writing, so that replication does not
// wait for it, and the replica fetcher polls for the result.

// LogStartMoved implements [partition.Disk].
func (d *logDir) LogStartMoved(p *partition.Partition) {
	x := d.replicaOf(p)
	if x == nil {
		return
	}
	d.mu.Lock()
	d.mu.movedStarts[x.ID] = x
	d.mu.Unlock()
	d.WakeMaintenance()
}

// pendingLogStarts are the replicas whose log start offset has moved and is not durable yet.
func (d *logDir) pendingLogStarts() []*replica {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.mu.movedStarts, func(_ model.Partition, x *replica) bool { return d.replicaOf(x.Partition) == nil })
	return slices.Collect(maps.Values(d.mu.movedStarts))
}

// persistPendingLogStarts makes the pending log start offsets durable. Those that fail stay pending.
func (d *logDir) persistPendingLogStarts() error {
	pending := slices.DeleteFunc(d.pendingLogStarts(), func(x *replica) bool { return x.Err() != nil })
	if len(pending) == 0 {
		return nil
	}
	failed := map[model.Partition]error{}
	d.persistLogStarts(pending, failed)
	for _, err := range failed {
		if !errors.Is(err, ErrUnknown) && !datadir.IsShortage(err) { // A full disk is logged elsewhere.
			return err
		}
	}
	return nil
}
