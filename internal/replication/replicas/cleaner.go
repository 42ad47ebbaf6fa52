package replicas

import (
	"context"
	"errors"
	"math"
	"runtime"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/quota/ratelimit"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// cleaner performs log compaction on this node. Each worker picks the log with the highest dirty ratio among those
// that are due, compacts as much as its offset map allows, and repeats. An uncleanable log is skipped until its
// configuration changes or the node restarts.
type cleaner struct {
	owner   *Replicas
	stats   CleanerStats
	limiter ratelimit.Limiter
	// changed signals a configuration change.
	changed wake.Signal

	// choosing is held while the next log is chosen.
	choosing lockorder.Mutex[lockorder.CleanerSelection]
	// busy holds the passes in progress. Adding one requires choosing.
	busy lockedMap[lockorder.Cleaner, *partition.Partition, *compactionPass]
	// uncleanable holds the error of each uncleanable log. backoffs holds the logs that are in backoff.
	uncleanable lockedMap[lockorder.Cleaner, *partition.Partition, error]
	backoffs    lockedMap[lockorder.Cleaner, *partition.Partition, cleanerBackoff]
}

// compactionPass is a compaction pass in progress.
type compactionPass struct {
	stop context.CancelFunc
	done chan struct{}
}

// cleanerBackoff is a log's backoff and its cause.
type cleanerBackoff struct {
	retryAt time.Time
	err     error // The error that has already been logged.
}

func newCleaner(r *Replicas) *cleaner {
	c := &cleaner{owner: r, changed: wake.NewSignal()}
	c.limiter.Burst, c.limiter.Rate = maxBurst, func() int64 {
		return int64(math.Ceil(min(max(r.config.Load().Cleaner.BytesPerSecond, 0), 1<<62))) // It is infinite by default.
	}
	return c
}

// run compacts until ctx ends. It restarts the workers when the configuration changes.
func (c *cleaner) run(ctx context.Context) {
	for ctx.Err() == nil {
		cfg := c.owner.config.Load().Cleaner
		round, stop := context.WithCancel(ctx)
		var workers sync.WaitGroup
		for range cfg.Threads {
			if cfg.Enabled {
				workers.Go(func() { c.work(round, cfg) })
			}
		}
		for c.changed.Wait(ctx) && cfg == c.owner.config.Load().Cleaner {
			// Another setting has changed.
		}
		stop()
		workers.Wait()
	}
}

// reconfigure makes the cleaner reload its configuration and retry uncleanable logs.
func (c *cleaner) reconfigure() {
	c.uncleanable.take()
	c.backoffs.take()
	c.changed.Wake()
}

// retry makes the cleaner try a log again.
func (c *cleaner) retry(p *partition.Partition) {
	c.uncleanable.delete(p)
	c.backoffs.delete(p)
}

// stop cancels the compaction of a partition, if any, and waits for it to end.
func (c *cleaner) stop(p *partition.Partition) {
	if pass := c.busy.get(p); pass != nil {
		pass.stop()
		<-pass.done
	}
}

// work cleans one log after the other.
func (c *cleaner) work(ctx context.Context, cfg config.Cleaner) {
	m, err := commitlog.NewOffsetMap(cfg.MapBytes/int64(cfg.Threads), cfg.MapLoad)
	if err != nil {
		c.owner.opts.Log.Error("cannot start the log cleaner thread", "err", err)
		return
	}
	pass := backgroundPass{limiter: &c.limiter, pause: c.owner.backgroundPause, required: c.owner.requiredCompaction}
	tools := partition.CleanResources{Map: m, BufferBytes: cfg.BufferBytes / cfg.Threads / 2, Pace: func(ctx context.Context, bytes int) error {
		c.stats.BytesMoved.Add(uint64(bytes))
		// Yield, because a pass over cached segments may never block, and would then delay requests on its processor by
		// 10 ms at a time.
		runtime.Gosched()
		return pass.pace(ctx, bytes)
	}}
	for ctx.Err() == nil {
		pass.begin()
		if !c.cleanOne(ctx, tools) {
			m.Release()
			backoff.Sleep(ctx, cfg.Backoff)
		}
	}
}

// dirtyLog is a log to be cleaned.
type dirtyLog struct {
	*replica
	dirt          partition.Dirt
	recoveryPoint commitlog.RecoveryPoint
}

// cleanOne compacts the dirtiest log. It returns false if no log is due.
func (c *cleaner) cleanOne(ctx context.Context, tools partition.CleanResources) bool {
	next, ctx, ok := c.reserveNext(ctx)
	if !ok {
		return false
	}
	d, began := next.disk, time.Now()
	tools.Space = func(bytes int64) bool { return d.hasSpaceToCompact(ctx, bytes) }
	c.stats.Busy.Add(1)
	done, err := next.Clean(ctx, c.owner.opts.Now(), next.dirt, next.recoveryPoint, tools)
	c.stats.Busy.Add(-1)
	c.stats.recordPass(done, err, time.Since(began))
	if d.replicaOf(next.Partition) != nil && err == nil {
		err = d.setCleanedOffset(next.Partition, done.End)
	}
	if done.Replaced > 0 {
		d.retention.scheduleFileRemoval(next.Partition)
	}
	c.handleOutcome(next, done, err, time.Since(began))
	c.release(next.replica)
	return true
}

// reserveNext chooses a log and reserves it. The returned context is that of the pass.
func (c *cleaner) reserveNext(ctx context.Context) (dirtyLog, context.Context, bool) {
	c.choosing.Lock()
	defer c.choosing.Unlock()
	c.dropRemoved()
	next, ok := c.dirtiest()
	if !ok {
		return next, ctx, false
	}
	ctx, stop := context.WithCancel(ctx)
	c.busy.set(next.Partition, &compactionPass{stop, make(chan struct{})})
	// Check for a move again, now that the pass is registered. A move that starts later stops the pass itself. If a move
	// has completed since the log was chosen, the recovery point belongs to a log that the partition no longer uses.
	if c.owner.activeMove(next.ID) != nil || c.owner.lookupOpen(next.ID) != next.replica {
		c.release(next.replica)
		return next, ctx, false
	}
	return next, ctx, true
}

func (c *cleaner) release(x *replica) {
	pass := c.busy.get(x.Partition)
	c.busy.delete(x.Partition)
	pass.stop()
	close(pass.done)
}

// dirtiest returns the log with the highest dirty ratio among those that are due.
func (c *cleaner) dirtiest() (best dirtyLog, found bool) {
	now := c.owner.opts.Now()
	most, delay := 0.0, time.Duration(0)
	c.owner.each(func(x *replica) {
		if !x.Config().Compact || !c.isEligible(x, now) {
			return
		}
		next := dirtyLog{replica: x, recoveryPoint: x.disk.recoveryPoints.Written(x.ID)}
		var ok bool
		var err error
		if next.dirt, ok, err = x.Dirt(now, x.disk.cleanedOffset(x.ID), next.recoveryPoint); err != nil {
			c.handleOutcome(next, commitlog.CleanResult{}, err, 0)
		}
		if !ok {
			return
		}
		ratio := next.dirt.Ratio()
		most, delay = max(most, ratio), max(delay, next.dirt.Delay)
		if next.dirt.Due() && (!found || ratio > best.dirt.Ratio()) {
			best, found = next, true
		}
	})
	c.stats.recordScan(now, most, delay)
	return best, found
}

// isEligible reports whether a log may be compacted now. A log that is moving to another log directory may not be,
// because the future replica could copy a key's value and miss the later tombstone.
func (c *cleaner) isEligible(x *replica, now time.Time) bool {
	if x.disk.failure() != nil || c.owner.activeMove(x.ID) != nil {
		return false
	}
	// Check busy first, because a pass records its outcome before it ends.
	return c.busy.get(x.Partition) == nil && c.uncleanable.get(x.Partition) == nil && !now.Before(c.backoffs.get(x.Partition).retryAt)
}

// dropRemoved drops partitions that are no longer on this node.
func (c *cleaner) dropRemoved() {
	c.uncleanable.deleteFunc(func(p *partition.Partition, _ error) bool { return c.owner.replicaOf(p) == nil })
	c.backoffs.deleteFunc(func(p *partition.Partition, _ cleanerBackoff) bool { return c.owner.replicaOf(p) == nil })
	c.stats.Uncleanable.Store(int64(c.uncleanable.len()))
}

// handleOutcome logs the outcome of a pass, and backs off or marks the log uncleanable if needed.
func (c *cleaner) handleOutcome(x dirtyLog, done commitlog.CleanResult, err error, took time.Duration) {
	log := c.owner.opts.Log.With("topic", x.ID.Topic, "partition", x.ID.Index)
	switch {
	case err == nil && done.End <= x.dirt.From:
		c.backOff(x, nil) // The pass made no progress, because the dirty range is no longer cleanable.
	case err == nil:
		log.Info("log compacted", "from", x.dirt.From, "offset", done.End, "bytes", done.BytesIndexed+done.BytesRead, "freed", done.Freed,
			"records", done.RecordsRead, "removed", done.RecordsRead-done.RecordsKept, "took", took)
		if done.Keyless > 0 {
			log.Warn("records without keys removed by compaction", "records", done.Keyless)
		}
		c.retry(x.Partition)
	case errors.Is(err, context.Canceled): // A move, a configuration change or shutdown cancelled the pass.
	case isInterruption(err) || x.Err() != nil:
		c.backOff(x, nil) // Something else changed the log, or took it offline.
	case datadir.IsShortage(err):
		if c.backOff(x, err) {
			log.Warn("log compaction postponed", "err", err)
		}
	default:
		c.uncleanable.set(x.Partition, err)
		c.stats.Uncleanable.Store(int64(c.uncleanable.len()))
		if errors.Is(err, commitlog.ErrDamaged) { // The scrubber logs the damage, and retries after the repair.
			log.Error("log cannot be compacted until it is repaired", "err", err)
			return
		}
		log.Error("log compaction failed, skipping this log until its configuration changes or the broker restarts", "err", err)
		x.disk.checkDiskError(err)
	}
}

// backOff postpones the next pass over a log. It reports whether the caller should log err, which is the case unless the
// previous backoff had an error too.
func (c *cleaner) backOff(x dirtyLog, err error) bool {
	logged := c.backoffs.get(x.Partition).err != nil
	c.backoffs.set(x.Partition, cleanerBackoff{c.owner.opts.Now().Add(c.owner.config.Load().Cleaner.Backoff), err})
	return !logged
}

// isInterruption reports whether err is a benign interruption of a pass.
func isInterruption(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, commitlog.ErrClosed) ||
		errors.Is(err, commitlog.ErrChanged) || errors.Is(err, partition.ErrNotLeader)
}

// compactionFreeBytes is the disk space that compaction leaves free for other writers.
const compactionFreeBytes = 64 << 20

// hasSpaceToCompact reports whether the disk can hold a new segment in addition to the segments it will replace. If
// producers keep the disk at log.retention.disk.percent, the trimmer frees space for it. Without that, compacted
// topics would grow until they had displaced all topics with cleanup.policy=delete.
func (d *disk) hasSpaceToCompact(ctx context.Context, bytes int64) bool {
	u, err := d.dir.Usage()
	if err != nil || d.dir.ReserveSpent() || u.Free-bytes < compactionFreeBytes {
		return false
	}
	return d.trimmer.percent.Load() == 0 || d.trimmer.stuck.Load() || d.trimmer.awaitSpace(ctx, bytes)
}

// cleanedOffset is where the last pass over a log ended, or model.NoOffset.
func (d *disk) cleanedOffset(p model.Partition) model.Offset {
	d.cleanerCheckpoint.Lock()
	defer d.cleanerCheckpoint.Unlock()
	if o, ok := d.cleanerCheckpoint.offsets[p]; ok {
		return o
	}
	return model.NoOffset
}
