package disk

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/device"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
)

// FinishFunc is [commitlog.FinishAll] with the way of syncing chosen.
type FinishFunc func([]*commitlog.PendingRecoveryPoint) ([]commitlog.RecoveryPoint, []error)

// recoveryRound is the round of recovery points in progress. Only syncedBytes is shared between goroutines.
type recoveryRound struct {
	iosched.Round
	logs []GrownLog
	// syncedBytes have been synced since the last full round.
	syncedBytes atomic.Int64
}

// synced reports a group of syncs that has ended.
func (d *Disk) synced(took time.Duration, newBytes int64, partitions int) {
	d.recovery.syncedBytes.Add(newBytes)
	d.owner.Synced(took, newBytes, partitions)
}

// IsRoundDue reports whether a round of recovery points should begin ahead of schedule.
func (d *Disk) IsRoundDue() bool {
	// The flusher asks after each group, and counting the logs may wait for a pass over all of them.
	bytes := d.recovery.syncedBytes.Load()
	return iosched.IsRoundDue(bytes, 0) && iosched.IsRoundDue(bytes, d.owner.GrownCount())
}

// IsInRound reports whether AdvanceRound has more to do. It is for the goroutine that calls that.
func (d *Disk) IsInRound() bool { return len(d.recovery.Pending) > 0 }

// AdvanceRound begins a round of recovery points unless one is in progress, and takes one batch of them, so that the caller can do
// other work in between. See [iosched.Policy.BeginRound] for maxAge.
func (d *Disk) AdvanceRound(maxAge time.Duration) (err error) {
	r := &d.recovery
	if !d.IsInRound() && !d.beginRound(maxAge) {
		return nil
	}
	indexes, atOnce := d.device.Policy().NextBatch(&r.Round, d.writeback.journalUsage())
	batch, logs := make([]GrownLog, len(indexes)), make([]*commitlog.Log, len(indexes))
	for i, index := range indexes {
		batch[i], logs[i] = r.logs[index], r.logs[index].Log
	}
	if atOnce {
		err = errors.Join(d.writeback.writeOutLarge(logs), d.owner.TakeRecoveryPoints(batch, d.FinishAtOnce))
	} else {
		err = d.owner.TakeRecoveryPoints(batch, d.finishInTurns)
	}
	if d.IsInRound() {
		return err
	}
	r.logs = nil
	return errors.Join(err, d.owner.StoreRecoveryPoints())
}

// beginRound reports whether any log is due.
func (d *Disk) beginRound(maxAge time.Duration) bool {
	r := &d.recovery
	r.logs = d.owner.Grown()
	described := make([]iosched.GrownLog, len(r.logs))
	for i, l := range r.logs {
		described[i] = l.GrownLog
	}
	if r.Round = d.device.Policy().BeginRound(described, r.syncedBytes.Load(), maxAge); r.IsFull {
		r.syncedBytes.Store(0)
	}
	return d.IsInRound()
}

func (d *Disk) finishInTurns(pending []*commitlog.PendingRecoveryPoint) ([]commitlog.RecoveryPoint, []error) {
	return commitlog.FinishAll(pending, d.writeback.pacer(), nil)
}

// FinishAtOnce is the FinishFunc for recovery points that cannot wait for turns.
func (d *Disk) FinishAtOnce(pending []*commitlog.PendingRecoveryPoint) ([]commitlog.RecoveryPoint, []error) {
	if d.dir.SyncFor(len(pending)) == nil {
		return commitlog.FinishAll(pending, &device.Pacer{}, nil)
	}
	return commitlog.FinishAll(pending, &device.Pacer{}, d.syncFS)
}
