package retention

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/locked"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/replication/background"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// Each log directory has a trimmer, which keeps its file system at or below log.retention.disk.percent. Above the limit
// it deletes the oldest sealed segments across all partitions with cleanup.policy=delete. If none is left, it rolls
// active segments, largest first. It never deletes from internal topics or from topics whose cleanup policy lacks
// delete. From tiered topics it deletes only uploaded segments, and those go first, because no record is lost. Before
// such a segment is deleted, its objects are read back from remote storage to verify them. While it waits for that
// check, the trimmer deletes no records of other topics.
//
// It checks disk usage every second, and whenever appends have used up the headroom from the last check, so a fast
// producer cannot outrun it. Files are removed at once, regardless of file.delete.delay.ms. The space of a file that is
// being read is freed when the read ends.
//
// It deletes no records for the logs that [TrimmedDir.ExemptBytes] counts, even if they fill the disk. For those it only evicts
// uploaded segments, and empties the targets of moves that wait for room. The space between its limit and
// [TrimmedDir.BackedPercent] is exempt too, because the other replicas lose what it deletes once this broker leads.
//
// The logs of deleted topics that are kept go before any segment of another topic.
//
// If deleting frees no space, as under a file system snapshot, it stops until the file system has freed some.
//
// Below the limit it also frees space for a segment that the cleaner is about to write.

const (
	// trimWaitTimeout is how long an append waits when usage exceeds the limit by more than half a segment. Deleting
	// takes milliseconds, and a short wait is better for a producer than a rejection on a full disk.
	trimWaitTimeout = time.Second
	// HeldFileGrace is how long the largest removed file that is still being read counts as free space. Without this
	// grace period, one slow reader would cause the next segment to be deleted too. Only the largest file counts,
	// because counting all of them would let many readers fill the disk.
	HeldFileGrace = 10 * time.Second
	// TrimRetryBytes is how many bytes may be appended before the trimmer retries after finding nothing to delete.
	TrimRetryBytes = 16 << 20
	// syncWaitInterval is how long the trimmer waits for a sync that must precede a deletion, and maxSyncWaits is the
	// number of attempts.
	syncWaitInterval = 10 * time.Millisecond
	maxSyncWaits     = 100
	// maxEvictionRequests is the number of partitions that may verify their uploaded objects for the trimmer at the same time.
	maxEvictionRequests = 4
	// evictionTimeout is how long the trimmer waits for uploaded objects to be verified before it counts as stuck.
	evictionTimeout = 10 * time.Second
	// trimWarnInterval is the minimum interval between the trimmer's warnings.
	trimWarnInterval = time.Minute
)

// Trimmer enforces log.retention.disk.percent on one disk.
type Trimmer struct {
	dir       TrimmedDir
	opts      Options
	retention *Retention
	percent   atomic.Int64 // The disk usage limit; 0 disables it.
	// begun and done count the bytes of started and completed appends. limit is the value of begun at which the disk
	// reaches its usage limit. A check of the disk usage sets limit relative to done, because the measured usage
	// includes the completed appends. Appends in progress then count against the headroom, so none is missed.
	begun, done, limit atomic.Int64
	// blocked is the part of begun whose appends wait for the trimmer, and so have written nothing yet.
	blocked atomic.Int64
	wake    wake.Signal
	mu      struct {
		lockorder.Mutex[lockorder.Trimmer]
		// round is closed when the trimmer has freed space or found nothing to delete.
		round chan struct{}
	}
	// rolled are partitions that recently rolled a segment. holders are those whose removed files may still be read.
	rolled  locked.Map[lockorder.Trimmer, model.Partition, bool]
	holders locked.Map[lockorder.Trimmer, *partition.Partition, bool]
	dropped Deletions
	stuck   atomic.Bool
	// wanted is the free space, in bytes below the limit, that the cleaner is waiting for.
	wanted atomic.Int64

	// Only the trimmer's goroutine uses the fields from here on. oldest holds the partitions with a deletable segment,
	// ordered by that segment's timestamp. It is valid once queueValid is set. unfreed tracks deletions that have not
	// freed space yet.
	oldest     partitionQueue
	queueValid bool
	unfreed    datadir.Unfreed
	// awaitsEviction is the time since which the trimmer could only wait for uploaded objects to be verified, or zero.
	awaitsEviction time.Time
	evicted        int // Uploaded segments deleted since the last warning. They do not count as dropped, because no record is lost.
	lastWarning    struct {
		at              time.Time
		segments, bytes int64
	}
}

// NewTrimmer returns the trimmer of the directory that r belongs to.
func NewTrimmer(d TrimmedDir, r *Retention) *Trimmer {
	t := &Trimmer{dir: d, opts: r.opts, retention: r, wake: wake.NewSignal(), oldest: newPartitionQueue()}
	t.mu.round = make(chan struct{})
	t.limit.Store(math.MaxInt64)
	t.Reconfigure(r.opts.Config())
	return t
}

// Reconfigure applies a new log.retention.disk.percent.
func (t *Trimmer) Reconfigure(c *config.Broker) {
	t.percent.Store(int64(c.Disks.RetentionPercent))
	t.wake.Wake()
}

// Wake asks for a check of the disk usage.
func (t *Trimmer) Wake() { t.wake.Wake() }

// Forget forgets a partition that is gone.
func (t *Trimmer) Forget(p model.Partition) { t.rolled.Delete(p) }

// nextRound wakes the waiters so that they check again.
func (t *Trimmer) nextRound() {
	t.mu.Lock()
	close(t.mu.round)
	t.mu.round = make(chan struct{})
	t.mu.Unlock()
}

// Headroom is how many bytes may be appended before the limit is reached, as far as
// is known.
func (t *Trimmer) Headroom() int64 { return t.limit.Load() - t.begun.Load() }

// EndAppend records the end of an append announced by BeginAppend.
func (t *Trimmer) EndAppend(bytes int) {
	if t.done.Add(int64(bytes)); t.Headroom() < 0 {
		t.wake.Wake()
	}
}

// BeginAppend announces an append. It wakes the trimmer when usage reaches the limit, and waits for the trimmer if
// usage exceeds the limit by more than half a segment. Appends to topics without cleanup.policy=delete never wait,
// because the trimmer frees nothing in those topics.
func (t *Trimmer) BeginAppend(cfg *config.Topic, bytes int) {
	left := t.limit.Load() - t.begun.Add(int64(bytes))
	if left > 0 || t.percent.Load() == 0 {
		return
	}
	if !cfg.Delete || left >= -cfg.SegmentBytes/2 {
		t.wake.Wake()
		return
	}
	t.blocked.Add(int64(bytes))
	defer t.blocked.Add(-int64(bytes))
	t.wake.Wake()
	t.await(context.Background(), func() bool { return t.Headroom() >= -cfg.SegmentBytes/2 })
}

// AppendingBytes returns the size of the appends in progress.
func (t *Trimmer) AppendingBytes() int64 {
	done := t.done.Load()
	return t.begun.Load() - done
}

// HasRoomFor reports whether the disk can take more bytes without exceeding the limit.
func (t *Trimmer) HasRoomFor(bytes int64) bool {
	if t.percent.Load() == 0 {
		return true
	}
	over, err := t.ExcessBytes()
	return err != nil || over+bytes <= 0 // A trimmer that cannot measure the disk deletes nothing.
}

// await waits for the trimmer until enough returns true. It reports false on timeout.
func (t *Trimmer) await(ctx context.Context, enough func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, trimWaitTimeout)
	defer cancel()
	for {
		t.mu.Lock()
		round := t.mu.round
		t.mu.Unlock()
		if enough() {
			return true
		}
		select {
		case <-round:
		case <-ctx.Done():
			return false
		}
	}
}

// AwaitSpace waits until usage is at least bytes below the limit, and reports whether that happened.
func (t *Trimmer) AwaitSpace(ctx context.Context, bytes int64) bool {
	t.wanted.Add(bytes)
	defer t.wanted.Add(-bytes)
	t.wake.Wake()
	var failed error
	enough := t.await(ctx, func() bool {
		over, _, err := t.measure()
		failed = err
		return err != nil || over+bytes <= 0
	})
	return enough && failed == nil
}

// SegmentRolled notes a partition that has one more sealed segment.
func (t *Trimmer) SegmentRolled(p model.Partition) {
	if t.percent.Load() != 0 {
		t.rolled.Set(p, true)
	}
}

// Run trims until ctx ends.
func (t *Trimmer) Run(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for t.wake.WaitOr(ctx, tick.C) {
		t.EnforceLimit(ctx)
	}
}

// EnforceLimit deletes segments until usage, including the appends that wait, is within the limit and the cleaner has the
// space it is waiting for.
func (t *Trimmer) EnforceLimit(ctx context.Context) {
	if t.percent.Load() == 0 || t.dir.Failure() != nil {
		if t.limit.Load() != math.MaxInt64 {
			t.disable()
		}
		return
	}
	for tries := 0; ctx.Err() == nil; {
		t.dir.DiscardWaitingTargets()
		done := t.done.Load()
		_, removed := t.removals()
		over, exempt, err := t.measure()
		if err != nil {
			t.opts.Log.Error("cannot read disk usage", "dir", t.opts.Data.Path(), "err", err)
			t.disable()
			t.dir.CheckError(err)
			return
		}
		t.limit.Store(done - over)
		// Decide from the measured usage and the blocked appends, not from the headroom. The headroom may count an
		// append in progress twice, if the usage already includes it. That may delay another append, but must not cause
		// records to be deleted. EndAppend asks for another check.
		left := -over - t.blocked.Load()
		t.nextRound()
		if left >= 0 {
			t.stuck.Store(false)
		}
		if left >= t.wanted.Load() {
			t.awaitsEviction, t.unfreed = time.Time{}, datadir.Unfreed{}
			if over+exempt > 0 && t.freeWithoutLoss(over+exempt) {
				continue
			}
			return
		}
		if begun, _ := t.removals(); begun != removed { // The measurement includes a directory that is being removed.
			backoff.Sleep(ctx, syncWaitInterval)
			continue
		}
		if t.awaitsFreedSpace(t.wanted.Load()-left, left < 0) {
			t.RemoveWaiting()
			return
		}
		t.warnOverLimit()
		freed, pending := t.freeSpace(t.wanted.Load()-left, left < 0)
		if freed {
			tries = 0
			continue
		}
		if tries++; !pending || tries > maxSyncWaits {
			if left < 0 {
				t.markStuck(over)
			}
			return
		}
		backoff.Sleep(ctx, syncWaitInterval)
	}
}

// awaitsFreedSpace reports whether the trimmer must pause, because its last deletions have not freed space. If usage is
// above the limit, it also lets appends continue for another TrimRetryBytes bytes.
func (t *Trimmer) awaitsFreedSpace(lacking int64, overLimit bool) bool {
	if t.unfreed.Bytes() == 0 {
		return false
	}
	u, err := t.opts.Data.Usage()
	if err != nil {
		return true // The next round reports the error.
	}
	pause, overdue := t.unfreed.Check(lacking, u, t.opts.Now())
	if !pause || !overLimit {
		return pause
	}
	if overdue && !t.stuck.Swap(true) {
		t.opts.Log.Error("disk usage exceeds log.retention.disk.percent, but deleting segments frees no space, so no more are deleted",
			"dir", t.opts.Data.Path(), "percent", t.percent.Load(), "deleted_bytes", t.unfreed.Bytes(),
			"action", "remove the file system's snapshots or the hard links to the segments, or add space")
	}
	t.limit.Store(t.begun.Load() + TrimRetryBytes)
	t.nextRound()
	return true
}

// disable disables the limit and releases all waiters.
func (t *Trimmer) disable() {
	t.limit.Store(math.MaxInt64)
	t.queueValid, t.unfreed = false, datadir.Unfreed{}
	t.stuck.Store(false)
	t.nextRound()
}

// ExcessBytes returns the bytes by which usage exceeds the limit, negative if below it. The cleaner calls it too.
func (t *Trimmer) ExcessBytes() (int64, error) {
	u, err := t.opts.Data.Usage()
	if err != nil {
		return 0, err
	}
	held := t.heldBytes(t.opts.Now().Add(-HeldFileGrace))
	return u.Above(t.percent.Load()) - held, nil
}

// measure returns the bytes by which usage exceeds the limit if the exempt bytes are left out, and those bytes.
func (t *Trimmer) measure() (over, exempt int64, err error) {
	exempt = t.dir.ExemptBytes()
	over, err = t.ExcessBytes()
	exempt = max(exempt, t.dir.ExemptBytes()) // The logs may have grown or gone meanwhile.
	if own, backed := t.percent.Load(), t.dir.BackedPercent(); err == nil && own < backed {
		u, usageErr := t.opts.Data.Usage()
		exempt, err = exempt+u.Above(own)-u.Above(backed), usageErr
	}
	return over - exempt, exempt, err
}

// freeWithoutLoss removes files awaiting removal or evicts an uploaded segment, and reports whether it did.
func (t *Trimmer) freeWithoutLoss(bytes int64) bool {
	if t.RemoveWaiting() || t.dir.GiveWay(bytes) {
		return true
	}
	evicted, _, _ := t.dropOldest(bytes, true)
	return evicted
}

// heldBytes returns the size of the largest file that was removed after the given time and is still being read.
func (t *Trimmer) heldBytes(after time.Time) (held int64) {
	t.holders.DeleteFunc(func(p *partition.Partition, _ bool) bool {
		bytes := p.Log().HeldBytes(after)
		held = max(held, bytes)
		return bytes == 0
	})
	return held
}

// freeSpace takes one step: it removes files awaiting removal, deletes the oldest segment or, if maySeal is set,
// rolls the largest active segment. bytes is the space that is lacking. pending means that a segment could be deleted once
// it is synced.
func (t *Trimmer) freeSpace(bytes int64, maySeal bool) (freed, pending bool) {
	if t.RemoveWaiting() || t.dir.GiveWay(bytes) {
		return true, false
	}
	freed, pending, unconfirmed := t.dropOldest(bytes, false)
	if freed || !unconfirmed {
		t.awaitsEviction = time.Time{}
	} else if t.awaitsEviction.IsZero() {
		t.awaitsEviction = time.Now()
	}
	if freed || pending || unconfirmed || !maySeal {
		return freed, pending
	}
	return t.rollLargest(), false
}

// removals returns how many removals of directories have begun and ended on the file system.
func (t *Trimmer) removals() (begun, ended int64) {
	for _, d := range t.dir.SameFileSystem() {
		begun, ended = begun+d.retention.removals.begun.Load(), ended+d.retention.removals.ended.Load()
	}
	return begun, ended
}

// RemoveWaiting removes the file system's deleted files that are still waiting for file.delete.delay.ms.
func (t *Trimmer) RemoveWaiting() (removed bool) {
	for _, d := range t.dir.SameFileSystem() {
		waiting := d.retention.retiredCount()
		for p := range d.retention.deleting.Snapshot() {
			waiting += p.Log().PendingDeletions()
		}
		if waiting > 0 && d.dir.Failure() == nil {
			d.handleError(d.retention.RemoveNow(true))
			removed = true
		}
	}
	return removed
}

func (t *Trimmer) handleError(err error) {
	if err != nil {
		t.opts.Log.Error("cannot free disk space", "dir", t.opts.Data.Path(), "err", err)
		t.dir.CheckError(err)
	}
}

// isTrimmable reports whether the trimmer may touch a replica. An incoming one must get all the records of its source.
func (t *Trimmer) isTrimmable(x *partition.Partition) bool {
	return !metadata.IsInternalTopic(x.ID.Topic) && x.Err() == nil && (x.Config().Tiering.IsOn() || !t.dir.IsIncoming(x.ID))
}

// deletableSegment describes a partition's oldest segment if it may be deleted.
func (t *Trimmer) deletableSegment(x *partition.Partition) (o commitlog.Oldest, ok bool, err error) {
	if !t.isTrimmable(x) {
		return o, false, nil
	}
	if o, ok, err = x.DeletableSegment(); x.Config().Tiering.IsOn() {
		// Shift the time far into the past, so that uploaded segments are deleted before those of other topics.
		o.Time = min(max(o.Time, 0), math.MaxInt64/2) + math.MinInt64
		ok = ok || err == nil && o.Sealed && x.HasEvictionRequest()
	}
	return o, ok, err
}

// refreshQueue updates t.oldest. The first time the limit is exceeded it scans all partitions. After that it scans
// only those that rolled a segment.
func (t *Trimmer) refreshQueue() {
	rolled := t.rolled.Take()
	if !t.queueValid {
		t.queueValid = true
		t.oldest = newPartitionQueue()
		t.dir.Each(t.enqueue)
		return
	}
	t.dir.EachOf(rolled, t.enqueue)
}

// enqueue queues a partition by the timestamp of its oldest segment.
func (t *Trimmer) enqueue(x *partition.Partition) {
	o, ok, err := t.deletableSegment(x)
	t.handleError(background.IgnoreClosed(err))
	if ok {
		t.oldest.set(x, o.Time)
	} else {
		t.oldest.remove(x)
	}
}

// dropOldest deletes the oldest deletable segment on the disk. bytes is the space that is lacking. pending is set if a
// segment cannot be deleted until it is synced. unconfirmed is set if uploaded segments must first be verified in remote
// storage, which dropOldest has then requested.
func (t *Trimmer) dropOldest(bytes int64, onlyUploaded bool) (dropped, pending, unconfirmed bool) {
	t.refreshQueue()
	var waiting, requested []*partition.Partition
	defer func() {
		for _, x := range append(waiting, requested...) {
			t.enqueue(x)
		}
	}()
	for len(requested) < maxEvictionRequests {
		q, ok := t.oldest.takeFirst(math.MaxInt64)
		if !ok {
			break
		}
		x := q.partition
		if !t.dir.Has(x) {
			continue // The replica is no longer on this disk.
		}
		o, ok, err := t.deletableSegment(x)
		switch {
		case err != nil || !ok:
			t.handleError(background.IgnoreClosed(err))
			continue
		case o.Time > q.at: // The segment that was queued has been deleted meanwhile. Queue the partition again with its new oldest segment.
			t.oldest.set(x, o.Time)
			continue
		case x.Config().Tiering.IsOn():
			isConfirmed, err := x.RequestEviction(bytes)
			if t.handleError(background.IgnoreClosed(err)); !isConfirmed {
				requested = append(requested, x)
				continue
			}
		case len(requested) > 0 || onlyUploaded:
			t.oldest.set(x, o.Time)
			return false, len(waiting) > 0, len(requested) > 0
		}
		dropped, err := t.drop(x, o)
		t.handleError(background.IgnoreClosed(err))
		if dropped {
			t.enqueue(x)
			return true, false, len(requested) > 0
		}
		waiting = append(waiting, x)
	}
	return false, len(waiting) > 0, len(requested) > 0
}

// drop deletes the oldest segment of a partition and its files.
func (t *Trimmer) drop(x *partition.Partition, o commitlog.Oldest) (bool, error) {
	now := t.opts.Now()
	dropped, err := x.DeleteOldestSegment(now)
	if !dropped {
		return false, err
	}
	t.retention.segmentsDeleted(x)
	t.holders.Set(x, true)
	if x.Config().Tiering.IsOn() {
		t.evicted++
	} else {
		t.dropped.Segments.Add(1)
		t.dropped.Bytes.Add(o.Bytes)
	}
	done := t.done.Load()
	before, beforeErr := t.opts.Data.Usage()
	_, err2 := t.retention.removeSegmentsOf(x, now, 0)
	after, afterErr := t.opts.Data.Usage()
	// Do not count a file that is still being read, because its space is freed only when the read ends.
	if isHeld := x.Log().HeldBytes(now.Add(-time.Nanosecond)) > 0; !isHeld && beforeErr == nil && afterErr == nil {
		t.unfreed.Deleted(o.Bytes, t.done.Load()-done, before, after)
	}
	return true, errors.Join(err, err2)
}

// rollLargest rolls the largest active segment that would then be deletable.
func (t *Trimmer) rollLargest() bool {
	var largest *partition.Partition
	size := int64(0)
	t.dir.Each(func(x *partition.Partition) {
		if !t.isTrimmable(x) || !mayRollForSpace(x) {
			return
		}
		if n := x.Log().ActiveSize(); n > size {
			largest, size = x, n
		}
	})
	if largest == nil {
		return false
	}
	err := t.opts.Data.WithReserve(largest.Roll)
	t.handleError(background.IgnoreClosed(err))
	return err == nil
}

// mayRollForSpace reports whether rolling a partition would let the trimmer delete its active segment. That is not so
// while earlier segments of a tiered partition are waiting for their upload.
func mayRollForSpace(x *partition.Partition) bool {
	if t := &x.Config().Tiering; t.IsOn() {
		return !t.CopyDisabled && x.Log().Segments() == 1
	}
	return x.Config().Delete
}

// warnOverLimit logs a rate-limited warning that segments are being deleted for space, with the totals since the last
// warning.
func (t *Trimmer) warnOverLimit() {
	now := t.opts.Now()
	if now.Sub(t.lastWarning.at) < trimWarnInterval {
		return
	}
	segments, bytes := t.dropped.Segments.Load(), t.dropped.Bytes.Load()
	t.opts.Log.Warn("disk usage exceeds log.retention.disk.percent, deleting the oldest segments", "dir", t.opts.Data.Path(),
		"percent", t.percent.Load(), "segments", segments-t.lastWarning.segments, "bytes", bytes-t.lastWarning.bytes, "evicted", t.evicted)
	t.evicted = 0
	t.lastWarning.at, t.lastWarning.segments, t.lastWarning.bytes = now, segments, bytes
}

// markStuck logs that nothing can be deleted and lets appends continue for another TrimRetryBytes bytes.
func (t *Trimmer) markStuck(over int64) {
	t.limit.Store(t.begun.Load() + TrimRetryBytes)
	isWaiting := !t.awaitsEviction.IsZero()
	hasGivenUp := !isWaiting || time.Since(t.awaitsEviction) >= evictionTimeout
	if hasGivenUp && !t.stuck.Swap(true) {
		t.opts.Log.Error("disk usage exceeds log.retention.disk.percent, but no segment can be deleted",
			"dir", t.opts.Data.Path(), "percent", t.percent.Load(), "bytes", over, "awaitsRemoteStorage", isWaiting)
	}
	t.nextRound()
}
