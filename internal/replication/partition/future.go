package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Future is a future replica: a copy of a partition's log in another log directory that will replace it (KIP-113).
// Only the mover's goroutine uses it until it becomes the partition's log.
type Future struct {
	partition *Partition
	opts      Options // Options for the destination directory.
	log       *commitlog.Log
	producers *producerstate.State // Producer state at its log end offset.
	promoted  bool                 // The future replica is now the partition's log and uses its producer state.
	buf       []byte
}

// OpenFuture opens a future replica, or creates one in an empty directory. It truncates any records that the
// partition itself lost in a crash. o.Log.Interrupted also ends the replay of its producer state.
func OpenFuture(p *Partition, o Options) (*Future, error) {
	f := &Future{partition: p, opts: o}
	if err := f.open(); err != nil {
		return nil, fmt.Errorf("partition: future replica of %s: %w", p.ID, err)
	}
	f.opts.Log.Interrupted = nil // Reopen must not give up after its rename.
	return f, nil
}

func (f *Future) open() (err error) {
	if f.log, err = f.opts.openLog(f.snapshot); err != nil {
		return err
	}
	if _, err = f.truncateToCommonPrefix(); err == nil {
		err = f.replayProducers()
	}
	if err != nil {
		f.log.Close()
	}
	return err
}

// replayProducers also restores the producer snapshots that recovery has dropped. Without a recovery point that is all
// of them, and a later truncation would replay the whole log.
func (f *Future) replayProducers() error {
	f.producers = producerstate.New(producerstate.Options{})
	from, err := f.log.ReplayFrom(f.producers.Load)
	if err != nil {
		return err
	}
	return f.log.Scan(from, func(b record.Batch) error {
		if interrupted := f.opts.Log.Interrupted; interrupted != nil {
			if err := interrupted(); err != nil {
				return err
			}
		}
		if base := f.log.BaseOf(b.BaseOffset()); base > from {
			from = base
			f.producers.SetHighWatermark(base) // This frees the transactions that have ended.
			if _, err := f.log.DurableSnapshot(base, func() ([]byte, error) { return f.producers.Snapshot(nil), nil }); err != nil {
				return err
			}
		}
		return applyBatch(f.log, f.producers, b)
	})
}

// snapshot returns the producer snapshot at the future replica's log end offset. The log calls it when a segment rolls:
// in the mover's goroutine before Promote, and under the partition's lock afterwards.
func (f *Future) snapshot() commitlog.Snapshot {
	if f.promoted {
		return f.partition.rolledLocked()
	}
	if f.producers == nil {
		return nil
	}
	return f.producers.Freeze()
}

// align truncates the future replica if the partition was truncated, as happens to followers.
func (f *Future) align() error {
	cut, err := f.truncateToCommonPrefix()
	if err == nil && cut {
		f.producers, err = producersBelow(f.log, f.log.End())
	}
	return err
}

// truncateToCommonPrefix truncates the future replica to the prefix it shares with the partition, and reports whether it removed
// anything.
func (f *Future) truncateToCommonPrefix() (cut bool, err error) {
	from := f.partition.Log()
	for {
		last, err := f.log.LastEpoch()
		if err != nil || last == model.NoEpoch {
			return cut, err
		}
		epoch, end, err := from.EpochEnd(last)
		if err != nil {
			return cut, err
		}
		if epoch == model.NoEpoch { // The partition's log no longer has any record of that epoch.
			epoch, end = last-1, f.log.End()
		}
		to, err := commonPrefixEnd(f.log, EpochEnd{epoch, end})
		if err != nil || to >= f.log.End() {
			return cut, err
		}
		if err := f.log.Truncate(to, commitlog.ReasonSuperseded); err != nil {
			return cut, err
		}
		cut = true
	}
}

// End returns the log end offset of the future replica.
func (f *Future) End() model.Offset { return f.log.End() }

// Size returns the total size of the future replica's segments in bytes.
func (f *Future) Size() int64 { return f.log.Size() }

// Copy copies up to atMost bytes, but at least one batch, and returns the number of bytes copied. It returns 0 when
// the future replica has caught up.
func (f *Future) Copy(atMost int) (int, error) {
	n, err := 0, f.align()
	if err == nil {
		n, err = f.copy(atMost, iosched.CatchUp)
	}
	if err = cmp.Or(err, f.log.WriteSnapshots()); err != nil {
		return n, fmt.Errorf("partition: copy %s: %w", f.partition.ID, err)
	}
	return n, nil
}

func (f *Future) copy(atMost int, class iosched.Class) (int, error) {
	from := f.partition.Log()
	// Start no lower than the log start offset: the future replica may be new, or retention may have overtaken it.
	at, end := max(f.log.End(), from.Start()), from.End()
	if at > f.log.End() {
		if restarted, err := f.restartAboveRemote(at); err != nil {
			return 0, err
		} else if restarted {
			return f.copy(atMost, class)
		}
	}
	v, err := from.ReadScheduled(context.Background(), class, at, end, atMost)
	if errors.Is(err, commitlog.ErrOutOfRange) && at < from.Start() {
		return f.copy(atMost, class) // Retention deleted the segment concurrently.
	}
	if err != nil {
		return 0, err
	}
	defer v.Close()
	// Check for missed tombstones after the read. Only then does the source's removed end cover everything that the view lacks.
	if stale, err := f.restartIfStale(from); err != nil {
		return 0, err
	} else if stale {
		return f.copy(atMost, class)
	}
	if v.Size() == 0 && at < end {
		return f.copyOffsetGap(at, end)
	}
	if f.buf, err = v.Bytes(f.buf); err != nil {
		return 0, err
	}
	if f.buf, err = record.UpgradeAll(f.buf); err != nil {
		return 0, err
	}
	return v.Size(), f.append(at)
}

// copyOffsetGap advances the future replica over an offset range without records at the end of the log. Such a range
// remains if compaction removed its records and a power failure lost all later records. copyOffsetGap appends an
// empty batch, as compaction does, so that no offset is assigned twice.
func (f *Future) copyOffsetGap(at, end model.Offset) (int, error) {
	empty, err := commitlog.NewRepairer(f.log).Placeholder(context.Background(), at, end)
	if err != nil {
		return 0, err
	}
	f.buf = empty.Batches
	record.Batch(f.buf).SetLeaderEpoch(model.NoEpoch)
	return len(f.buf), f.append(at)
}

// append appends the buffered batches, which were read at an offset. If that is past the log end offset, it first empties
// the future replica and restarts it at the first batch or, if there is none, at that offset.
func (f *Future) append(at model.Offset) error {
	if at > f.log.End() {
		if len(f.buf) > 0 {
			at = record.Batch(f.buf).BaseOffset()
		}
		f.producers = producerstate.New(producerstate.Options{})
		if err := f.log.TruncateFullyAndStartAt(at, commitlog.ReasonSuperseded); err != nil {
			return err
		}
	}
	err := appendReplicated(f.log, f.producers, f.partition.config.Load(), f.buf)
	f.producers.SetHighWatermark(f.log.End()) // Otherwise the state would keep every transaction that has ended.
	return err
}

// Sync makes the copied data durable, and frees the memory of the segments that were completed before the previous call. It
// passes a recovery point to store, which must make it durable for the next OpenFuture.
func (f *Future) Sync(store func(commitlog.RecoveryPoint) error) error {
	if err := f.log.SyncScheduled(iosched.CatchUp); err != nil {
		return err
	}
	// A transaction index stays in memory until a recovery point has stored its checksum.
	point, err := f.log.Checkpoint(f.snapshot())
	if err == nil {
		err = store(point)
	}
	if err == nil {
		f.log.RecoveryPointStored(point)
	}
	if f.log.Idle(); vfs.IsNoSpace(err) {
		return f.log.Err() // The move waits for space, and the next call tries again.
	}
	return err
}

// Checkpoint makes the future replica durable and returns its recovery point.
func (f *Future) Checkpoint() (commitlog.RecoveryPoint, error) {
	if err := f.log.SetRemote(f.partition.Log().Remote()); err != nil {
		return commitlog.RecoveryPoint{}, err
	}
	if err := f.log.SyncScheduled(iosched.CatchUp); err != nil {
		return commitlog.RecoveryPoint{}, err
	}
	return f.log.Checkpoint(f.snapshot())
}

// Reopen closes the future replica, calls rename, and reopens it in dir. After an error it stays closed.
func (f *Future) Reopen(dir string, recoveryPoint commitlog.RecoveryPoint, rename func() error) error {
	if err := f.log.Close(); err != nil {
		return err
	}
	if err := rename(); err != nil {
		return err
	}
	f.opts.Dir, f.opts.Log.RecoveryPoint, f.opts.Log.ClosedAt = dir, recoveryPoint, f.log.End()
	log, err := f.opts.openLog(f.snapshot)
	if err != nil {
		return err
	}
	f.log = log
	// Opening drops the transaction index entries above the recovery point, and only a replay restores them.
	if err = f.replayProducers(); err != nil {
		log.Close()
	}
	return err
}

// Promote replaces the partition's log with the future replica, if the future replica is at most atMost bytes
// behind. It copies those bytes under the partition's lock and returns the old log. The caller must sync the
// partition before removing the old log, which until then may be the only complete log on disk.
func (f *Future) Promote(atMost int) (left *commitlog.Log, err error) {
	p := f.partition
	var w wakeList
	p.mu.Lock()
	defer p.unlock(&w)
	if p.mu.failed != nil || p.mu.closed {
		return nil, ErrNotLeader
	}
	if err := f.align(); err != nil {
		return nil, err
	}
	left = p.Log()
	for copied := 0; f.log.End() < left.End(); {
		n, err := f.copy(atMost, iosched.Live) // Use the highest priority, because appends are waiting for the lock.
		if copied += n; err != nil || copied > atMost {
			return nil, err
		}
	}
	if f.log.End() != left.End() {
		return nil, fmt.Errorf("partition: the future replica of %s ends at offset %d, but the log at %d", p.ID, f.log.End(), left.End())
	}
	// Use the source's log start offset across both tiers, not its local one. The future replica thus keeps the records
	// that the source has evicted meanwhile. It must: its segments may begin at other offsets than the source's, and a
	// local log must start at a segment's base offset, where the producer state is known.
	if err := f.log.SetStart(left.LogStart()); err != nil {
		return nil, err
	}
	if err := f.log.SetRemote(left.Remote()); err != nil {
		return nil, err
	}
	f.log.Reconfigure(withTopicConfig(commitlog.Options{}, p.Config())) // The configuration may have changed during the move.
	// The log refers to f for as long as it is open, so release what only the mover needs.
	f.promoted, f.producers, f.buf = true, nil, nil
	// Switch logs under the same lock as the final copy, so that no append reaches only the old log.
	p.location.Store(newLocation(&f.opts, f.log))
	p.mu.dirty, p.mu.grown = true, true
	w.afterUnlock = func() {
		h := p.Disk()
		h.LogGrew(p)
		h.NeedsSync(p)
		p.writeSnapshots()
	}
	return left, nil
}

// Close closes a future replica that has not replaced the partition's log.
func (f *Future) Close() error { return f.log.Close() }
