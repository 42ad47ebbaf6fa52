package replicas

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
)

const (
	// If more than maxFrequentRecoveryPoints logs have grown, they get their recovery points only every
	// slowRecoveryPointInterval. A recovery point costs several writes, and only saves reading a few pages at startup.
	maxFrequentRecoveryPoints = 32
	slowRecoveryPointInterval = time.Minute
	// rationedRecoveryPoints limits the recovery points per round if many logs have grown and producers are waiting for
	// a slow disk. Each recovery point adds a producer snapshot to its log's directory. XFS writes all changed
	// directories in one burst every 30 s, and the scheduler cannot pace that burst.
	rationedRecoveryPoints = 16
)

// recoveryRound schedules the periodic recovery points of a disk. While producers are using the disk, a round takes them
// in paced batches, and the maintenance loop does its other jobs in between. Only the maintenance loop uses it.
type recoveryRound struct {
	disk      *disk
	pending   []*replica
	lastFull  time.Time // The start of the last round that included all grown logs with durability=fsync.
	beganFree bool      // The round began while no producer needed the disk.
}

// run begins a round unless one is in progress, and takes its next step.
func (r *recoveryRound) run() error {
	d, m := r.disk, &r.disk.recoveryPoints
	if len(r.pending) == 0 {
		if r.pending = r.dueLogs(); len(r.pending) == 0 {
			return nil
		}
		r.beganFree = d.io.IsFree()
	}
	var err error
	switch {
	case r.beganFree && r.isRationed(): // The other logs wait for their turns.
		r.pending = nil
	case !d.io.IsFree():
		n, pacer := d.io.PacedBatch()
		err = m.takeWith(r.next(n), func(p []*commitlog.PendingRecoveryPoint) ([]commitlog.RecoveryPoint, []error) {
			return commitlog.FinishAllPaced(p, pacer)
		})
	default:
		all := r.next(recoveryPointBatch)
		logs := make([]*commitlog.Log, len(all))
		for i, x := range all {
			logs[i] = x.Log()
		}
		err = errors.Join(d.io.WriteOutLarge(logs), m.take(all, recoveryPointBatch))
	}
	if len(r.pending) > 0 {
		d.wakeMaintenance()
		return err
	}
	r.pending = nil
	return errors.Join(err, m.write(false))
}

// isRationed reports whether [rationedRecoveryPoints] applies to a round of many logs.
func (r *recoveryRound) isRationed() bool { return !r.disk.io.IsFree() && !r.disk.io.IsFast() }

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
	isOverdue := func(x *replica) bool { return now.Sub(time.Unix(0, x.lastRecoveryPoint.Load())) >= interval }
	var synced []*replica
	m.eachGrown(func(x *replica) {
		switch fsync := x.Config().FsyncAcks; {
		case m.cleanerWaits(x) || !fsync && isOverdue(x):
			due = append(due, x)
		case fsync:
			synced = append(synced, x)
		}
	})
	if len(synced) > maxFrequentRecoveryPoints && !m.dueByBytes() {
		isRationed := r.isRationed()
		if isRationed || now.Sub(r.lastFull).Abs() < slowRecoveryPointInterval {
			synced = slices.DeleteFunc(synced, func(x *replica) bool { return !isOverdue(x) })
			if isRationed {
				synced = r.ration(synced)
			}
			return append(due, synced...)
		}
	}
	r.lastFull = now
	m.bytesSince.Store(0)
	return append(due, synced...)
}

// ration returns the logs that have waited longest for a recovery point.
func (r *recoveryRound) ration(logs []*replica) []*replica {
	slices.SortFunc(logs, func(a, b *replica) int { return cmp.Compare(a.lastRecoveryPoint.Load(), b.lastRecoveryPoint.Load()) })
	n := min(rationedRecoveryPoints, len(logs))
	for _, x := range logs[n:] {
		// Schedule a retention check here, because appends do not call LogGrew again until the log gets a recovery point.
		r.disk.retention.schedule(x.Partition)
	}
	return logs[:n]
}
