package replicas

import (
	"errors"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/clockjump"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

// retention applies the topics' retention policies. It also removes the files of deleted segments and directories,
// whatever caused the deletion. It checks only partitions that are due or were appended to, trimmed or reconfigured, so
// all others cost nothing.
type retention struct {
	disk  *disk
	clock clockjump.Clock
	// continueNow is set when a check should continue at once. deleted counts segments deleted for any reason.
	continueNow atomic.Bool
	deleted     struct{ segments, bytes atomic.Int64 }
	// removals counts the removals of directories that have begun and ended.
	removals struct{ begun, ended atomic.Int64 }
	// warnedOfFuture holds the time of each topic's last warning about future timestamps. Only the maintenance goroutine uses it.
	warnedOfFuture map[string]time.Time
	mu             struct {
		lockorder.Mutex[lockorder.Retention]
		due      partitionQueue
		touched  map[*partition.Partition]struct{}
		checking []*partition.Partition // The remainder of the check in progress.
		retired  []retiredDir           // The directories to remove.
	}
	// trimmed are the partitions that may have segments below their log start offset.
	trimmed lockedMap[lockorder.Retention, *partition.Partition, bool]
	// deleting are the partitions with deleted segments to remove.
	deleting lockedMap[lockorder.Retention, *partition.Partition, bool]
}

// retiredDir is a directory that will be removed.
type retiredDir struct {
	name string
	at   time.Time
}

func (r *retention) init(d *disk) {
	r.disk, r.mu.due, r.warnedOfFuture = d, newPartitionQueue(), map[string]time.Time{}
	r.mu.touched = map[*partition.Partition]struct{}{}
}

// retentionBatch is the number of partitions checked in one batch. After startup every partition is checked once,
// which may read an index. Batching lets recovery points and checkpoints be written in between.
const retentionBatch = 500

// schedule includes a partition in the next retention check.
func (r *retention) schedule(p *partition.Partition) {
	r.mu.Lock()
	r.mu.touched[p] = struct{}{}
	r.mu.Unlock()
}

// logStartMoved records that a partition may have segments below its log start offset.
func (r *retention) logStartMoved(p *partition.Partition) { r.trimmed.set(p, true) }

// scheduleFileRemoval notes a partition whose files have to be removed.
func (r *retention) scheduleFileRemoval(p *partition.Partition) { r.deleting.set(p, true) }

// removeLater schedules a renamed directory for removal.
func (r *retention) removeLater(name string) {
	r.mu.Lock()
	r.mu.retired = append(r.mu.retired, retiredDir{name, r.disk.owner.opts.Now()})
	r.mu.Unlock()
}

// forget forgets a partition that is gone.
func (r *retention) forget(p *partition.Partition) {
	r.trimmed.delete(p)
	r.deleting.delete(p)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.due.remove(p)
	delete(r.mu.touched, p)
}

// takeDue returns up to atMost partitions to check; more means that others remain. A partition touched during a
// check waits for the next one.
func (r *retention) takeDue(now time.Time, atMost int) (due []*partition.Partition, more bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.mu.checking) == 0 {
		r.mu.checking = slices.Collect(maps.Keys(r.mu.touched))
		clear(r.mu.touched)
		for q, ok := r.mu.due.takeFirst(now.UnixMilli()); ok; q, ok = r.mu.due.takeFirst(now.UnixMilli()) {
			r.mu.checking = append(r.mu.checking, q.partition)
		}
	}
	n := min(atMost, len(r.mu.checking))
	due, r.mu.checking = r.mu.checking[:n], r.mu.checking[n:]
	return due, len(r.mu.checking) > 0
}

// check deletes segments according to the topics' retention policies.
func (r *retention) check() error {
	d := r.disk
	now := r.clock.ExpiryTime(d.owner.opts.Now())
	deleted, bytes := r.deleted.segments.Load(), r.deleted.bytes.Load()
	due, more := r.takeDue(now, retentionBatch)
	var errs []error
	for _, p := range due {
		if x := d.replicaOf(p); x != nil && x.Err() == nil {
			errs = append(errs, r.checkPartition(x, now))
		}
	}
	if more {
		r.continueNow.Store(true)
		d.wakeMaintenance()
	}
	if n := r.deleted.segments.Load() - deleted; n > 0 {
		d.owner.opts.Log.Info("segments deleted by retention", "dir", d.dir.Path(), "segments", n, "bytes", r.deleted.bytes.Load()-bytes)
	}
	return errors.Join(errs...)
}

// checkPartition applies retention to a partition and schedules its next check.
func (r *retention) checkPartition(x *replica, now time.Time) error {
	err := r.disk.dir.WithReserve(func() error { // Rolling an expired active segment needs space.
		n, err := x.ApplyRetention(now)
		if n > 0 {
			r.disk.segmentsDeleted(x)
		}
		return err
	})
	at, ok, err2 := x.RetentionDeadline()
	if err = ignoreClosed(errors.Join(err, err2)); err != nil {
		at, ok = 0, true // The check is retried.
	}
	if ok {
		r.warnOfFutureTimestamp(x, now)
		// Segments that could not be deleted yet wait for the next check.
		if at <= now.UnixMilli() {
			at = now.Add(r.disk.owner.config.Load().RetentionCheck).UnixMilli()
		}
		r.mu.Lock()
		r.mu.due.set(x.Partition, at)
		r.mu.Unlock()
	}
	if s, _ := x.State(model.NoEpoch); s.HighWatermark < s.End {
		r.schedule(x.Partition) // Check again later: uncommitted records cannot be deleted yet.
	}
	if x.IdleTime(now) >= idleAfter {
		// Close the files that the check opened. Idle closes only files that were unused since its previous call, so call it
		// twice.
		x.Log().Idle()
		x.Log().Idle()
	}
	return err
}

// futureTimestampNotice is how far ahead a timestamp must be for a warning, and the interval between such warnings. By
// default a topic accepts timestamps that are up to an hour ahead.
const futureTimestampNotice = time.Hour

// warnOfFutureTimestamp logs a warning if a partition's oldest segment has a timestamp in the future. Time-based
// retention then deletes neither that segment nor any later one.
func (r *retention) warnOfFutureTimestamp(x *replica, now time.Time) {
	o, err := x.Log().Oldest()
	if err != nil || o.Time <= now.Add(futureTimestampNotice).UnixMilli() {
		return
	}
	maps.DeleteFunc(r.warnedOfFuture, func(_ string, at time.Time) bool { return now.Sub(at) >= futureTimestampNotice })
	if _, warned := r.warnedOfFuture[x.ID.Topic]; !warned {
		r.warnedOfFuture[x.ID.Topic] = now
		r.disk.owner.opts.Log.Warn("the oldest segment contains future timestamps, so retention by time deletes nothing",
			"topic", x.ID.Topic, "partition", x.ID.Index, "timestamp", o.Time,
			"action", "delete the records with 'barnabas topic trim' or retention.bytes, and lower message.timestamp.after.max.ms")
	}
}

// segmentsDeleted records that a partition's segments were deleted: their files must be removed, and its recovery point
// has the old log start offset.
func (d *disk) segmentsDeleted(x *replica) {
	d.retention.scheduleFileRemoval(x.Partition)
	d.recoveryPoints.MarkGrown(x.Partition)
}

// ignoreClosed ignores the error of a log that was closed concurrently.
func ignoreClosed(err error) error {
	if errors.Is(err, commitlog.ErrClosed) {
		return nil
	}
	return err
}

// deleteBelowLogStart deletes the segments below the log start offsets.
func (r *retention) deleteBelowLogStart() error {
	now := r.disk.owner.opts.Now()
	var errs []error
	for p := range r.trimmed.take() {
		x := r.disk.replicaOf(p)
		if x == nil || x.Err() != nil {
			continue
		}
		n, err := x.DeleteSegmentsBelowStart(now)
		if n > 0 {
			r.disk.segmentsDeleted(x)
		}
		errs = append(errs, ignoreClosed(err))
	}
	return errors.Join(errs...)
}

// expireAside removes the records that were set aside long enough ago.
func (r *retention) expireAside() error {
	now := r.clock.ExpiryTime(r.disk.owner.opts.Now())
	var errs []error
	for _, x := range r.disk.all() {
		if x.Err() == nil {
			errs = append(errs, ignoreClosed(x.Log().ExpireAside(now)))
		}
	}
	return errors.Join(errs...)
}

// retiredCount returns the number of directories to remove.
func (r *retention) retiredCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.mu.retired)
}

// remove removes deleted segments and directories after their delay, or at once if the disk is nearly full.
func (r *retention) remove() error {
	if r.deleting.len()+r.retiredCount() == 0 {
		return nil
	}
	return r.removeNow(r.disk.dir.LowOnSpace())
}

// removeNow implements remove. atOnce skips the delay.
func (r *retention) removeNow(atOnce bool) error {
	return errors.Join(r.removeSegments(atOnce), r.removeDirectories(atOnce))
}

func (r *retention) removeSegments(atOnce bool) error {
	now := r.disk.owner.opts.Now()
	var errs []error
	for p := range r.deleting.snapshot() {
		delay := p.Config().FileDeleteDelay
		if atOnce {
			delay = math.MinInt64 // Remove the files even if the clock has gone back, because the trimmer loops until they are gone.
		}
		waiting, err := r.removeSegmentsOf(p, now, delay)
		errs = append(errs, ignoreClosed(err))
		if waiting == 0 {
			r.deleting.delete(p)
		}
	}
	return errors.Join(errs...)
}

// removeSegmentsOf removes the files of a partition's deleted segments. It records the deletion first, so that the
// segments do not look lost after a crash.
func (r *retention) removeSegmentsOf(p *partition.Partition, now time.Time, delay time.Duration) (waiting int, err error) {
	// Ignore a failure, because on a full disk the removal is what frees space.
	p.Log().RecordDeletions(now, delay, r.disk.recoveryPoints.Written(p.ID))
	return p.Log().DeleteExpired(now, delay)
}

// beginRemoval tells the trimmer that space is being freed, until the caller calls end.
func (r *retention) beginRemoval() (end func()) {
	r.removals.begun.Add(1)
	return func() { r.removals.ended.Add(1) }
}

func (r *retention) removeDirectories(atOnce bool) error {
	defer r.beginRemoval()()
	now := r.disk.owner.opts.Now()
	delay := r.disk.owner.config.Load().Topic.FileDeleteDelay
	var due []string
	r.mu.Lock()
	r.mu.retired = slices.DeleteFunc(r.mu.retired, func(x retiredDir) bool {
		if !atOnce && now.Sub(x.at) < delay {
			return false
		}
		due = append(due, x.name)
		return true
	})
	r.mu.Unlock()
	var errs []error
	for _, name := range due {
		errs = append(errs, r.disk.dir.RemoveLog(name))
	}
	return errors.Join(errs...)
}
