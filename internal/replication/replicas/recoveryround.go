package replicas

import (
	"errors"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
)

const (
	// If more than maxFrequentRecoveryPoints logs have grown, they get their recovery points only every
	// slowRecoveryPointInterval. Each costs several writes, and saves reading a few pages at startup.
	maxFrequentRecoveryPoints = 32
	slowRecoveryPointInterval = time.Minute
)

// recoveryRound schedules the periodic recovery points of a disk. While producers use the journal, a round takes them in
// paced batches, between which the maintenance loop does its other jobs. That loop owns it.
type recoveryRound struct {
	disk     *disk
	pending  []*replica
	lastFull time.Time // When the last round began that included all logs with durability=fsync.
}

// run begins a round unless one is in progress, and takes its next step.
func (r *recoveryRound) run() error {
	d, m := r.disk, &r.disk.recoveryPoints
	if len(r.pending) == 0 {
		if r.pending = r.dueLogs(); len(r.pending) == 0 {
			return nil
		}
	}
	var err error
	if d.journal.isBusy() {
		err = m.takeWith(r.next(d.writeback.batchSize()), func(p []*commitlog.PendingRecoveryPoint) ([]commitlog.RecoveryPoint, []error) {
			return commitlog.FinishAllPaced(p, d.writeback.pacer())
		})
	} else {
		err = m.take(r.next(len(r.pending)), recoveryPointBatch)
	}
	if len(r.pending) > 0 {
		d.wakeMaintenance()
		return err
	}
	r.pending = nil
	return errors.Join(err, m.write(false))
}

// next removes up to n logs from the round, and returns those that are still online.
func (r *recoveryRound) next(n int) []*replica {
	batch := r.pending[:min(n, len(r.pending))]
	r.pending = r.pending[len(batch):]
	return slices.DeleteFunc(batch, func(x *replica) bool { return x.Err() != nil })
}

// dueLogs returns the logs for a new round. For a log that is not synced on append, a recovery point costs a sync of
// all its new data, so it is taken rarely unless compaction is waiting for it.
func (r *recoveryRound) dueLogs() (due []*replica) {
	m, now := &r.disk.recoveryPoints, r.disk.owner.opts.Now()
	interval := r.disk.owner.config.Load().RecoveryCheckpoint
	var synced []*replica
	m.eachGrown(func(x *replica) {
		switch {
		case m.cleanerWaits(x) || now.Sub(time.Unix(0, x.lastRecoveryPoint.Load())) >= interval:
			due = append(due, x)
		case x.Config().FsyncAcks:
			synced = append(synced, x)
		}
	})
	if len(synced) > maxFrequentRecoveryPoints && now.Sub(r.lastFull).Abs() < slowRecoveryPointInterval && !m.dueByBytes() {
		return due
	}
	r.lastFull = now
	m.bytesSince.Store(0)
	return append(due, synced...)
}
