package commitlog

import (
	"slices"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Truncate removes every batch that reaches to or past the given offset. When it returns, both the truncation and
// the remaining data are durable. An offset at or above the log end offset changes nothing. An offset at or below
// the base of the first segment empties the log and restarts it there.
func (l *Log) Truncate(to model.Offset, why Reason) error {
	l.removal.Lock()
	defer l.removal.Unlock()
	l.append.Lock()
	defer l.append.Unlock()
	return l.wrap("truncate", l.truncate(to, why))
}

func (l *Log) truncate(to model.Offset, why Reason) error {
	if err := l.Err(); err != nil {
		return err
	}
	if to >= l.End() {
		return nil
	}
	if to <= l.mu.segments[0].base {
		return l.restartTruncated(to, why)
	}
	keep := segmentIndex(l.mu.segments, to-1)
	s := l.mu.segments[keep]
	pos, end, err := l.intactEndBelow(s, to)
	if err != nil {
		return err
	}
	aborted, err := l.abortedIn(s)
	if err != nil {
		return err
	}
	// The order matters. The records are set aside while they still exist. The truncation is then recorded before any
	// file changes, because after a crash the stored recovery point would otherwise cover data that is gone or replaced.
	if err := l.release(EventTruncated, why, l.removalsFrom(keep, pos, end)...); err != nil {
		return err
	}
	if err := l.recordTruncation(truncation{Offset: end, Segment: s.base}, aborted); err != nil {
		return err
	}
	if err := l.truncateSegments(keep+1, s, pos, end); err != nil {
		return l.fail(err) // The truncation is half done. Only reopening the log recovers its state.
	}
	return nil
}

// intactEndBelow returns the position and offset at which the last intact batch below an offset ends in a segment.
func (l *Log) intactEndBelow(s *segment, to model.Offset) (pos int64, end model.Offset, err error) {
	r, err := l.openSegment(s)
	if err != nil {
		return 0, 0, err
	}
	defer r.file.release()
	for from := l.lastBefore(&r, to, s.size); ; from = 0 { // If the indexed batch is not usable, read the whole segment.
		pos, end = 0, s.base
		w, first := newWalk(r.file, s.base, s.size, from, s.base), int64(-1)
		w.sparse = true
		err := w.run(func(b record.Batch, position, size int64) bool {
			if b.LastOffset() >= to {
				return false
			}
			if pos, end = position+size, b.End(); first < 0 {
				first = position
			}
			return true
		})
		if err != nil || first == from || from == 0 {
			return pos, end, err
		}
	}
}

func (l *Log) truncateFile(h *handle, size int64) error {
	if err := h.Truncate(size); err != nil {
		return err
	}
	return l.syncGuard.Do(h.Sync)
}

// truncateSegments removes the segments from index firstRemoved on and shortens s.
func (l *Log) truncateSegments(firstRemoved int, s *segment, pos int64, end model.Offset) error {
	removed := l.mu.segments[firstRemoved:]
	// Change what readers see before the files. The new generation invalidates the reads, syncs and compactions in progress.
	l.mu.Lock()
	l.mu.segments = slices.Clip(l.mu.segments[:firstRemoved])
	l.mu.unpruned = append(l.mu.unpruned, end) // A removed segment may have begun there.
	l.mu.generation++
	l.mu.positions.reset()
	l.mu.end = end
	l.mu.start, l.mu.synced, l.mu.journaled = min(l.mu.start, end), min(l.mu.synced, end), min(l.mu.journaled, end)
	shrunk := pos < s.size
	s.size = pos
	remaining := slices.DeleteFunc(slices.Clone(s.health.damage), func(d DamagedRange) bool { return d.End >= pos })
	s.health = segmentHealth{suspect: len(s.health.damage) > 0, damage: remaining}
	l.forgetRecoveryLocked(end)
	l.mu.Unlock()
	// Remove the newest segment first and shorten s last, so that a process that dies here leaves a prefix of the log, without a gap.
	for _, r := range slices.Backward(removed) {
		l.mu.Lock()
		r.gone = true
		r.closeLocked()
		l.mu.Unlock()
		if err := l.removeFiles(r.base, ""); err != nil {
			return err
		}
	}
	if shrunk {
		if err := l.truncateSegment(s, pos, end); err != nil {
			return err
		}
	}
	// Make everything below the truncation durable, so that truncated data cannot reappear after later appends.
	if err := l.Sync(); err != nil {
		return err
	}
	// Snapshots and epochs past the new end describe removed records. They must be durably gone before an append reuses those offsets.
	if err := l.removeSnapshots(end); err != nil {
		return err
	}
	if err := l.trimEpochs(l.firstBase(), end); err != nil {
		return err
	}
	if err := l.trimRemote(); err != nil {
		return err
	}
	l.activeReady = false
	return l.fs.SyncDir(l.dir)
}

// forgetRecoveryLocked discards what Open concluded about the records from end on, because a truncation removes them.
// The caller holds append and mu.
func (l *Log) forgetRecoveryLocked(end model.Offset) {
	l.trustedEnd, l.mu.unconfirmed = min(l.trustedEnd, end), model.NoOffset
	l.appendedFrom.Store(int64(end))
	if l.recoveryPoint.Offset > end {
		l.recoveryPoint = RecoveryPoint{Producers: true}
	}
}

// truncateSegment truncates a segment file and its indexes.
func (l *Log) truncateSegment(s *segment, pos int64, end model.Offset) error {
	h, err := l.openFile(s)
	if err != nil {
		return err
	}
	defer h.release()
	if err := l.truncateFile(h, pos); err != nil {
		return err
	}
	if err := l.rebuildingIndexes(s, func(s *segment) error { return l.truncateIndexes(s, pos, end) }); err != nil {
		return err
	}
	if err := l.truncateTxns(s, end); err != nil {
		return err
	}
	return l.flushIndexes(s)
}

// truncateIndexes drops, in memory, what the offset and time indexes and the segment say about the truncated batches.
func (l *Log) truncateIndexes(s *segment, pos int64, end model.Offset) error {
	if err := l.loadIndexes(s); err != nil {
		return err
	}
	var e [timeWidth]byte
	entries, err := s.offsets.search(l.fs, &e, func(e []byte) bool {
		_, p := entryOffset(e)
		return int64(p) >= pos
	})
	if err != nil {
		return err
	}
	rel := relative(s.base, end)
	times, err := s.times.search(l.fs, &e, func(e []byte) bool {
		_, o := entryTime(e)
		return o >= rel
	})
	if err != nil {
		return err
	}
	l.mu.Lock()
	s.offsets.truncate(entries)
	s.times.truncate(times)
	if s.maxTimeOffset >= end || s.timesGuessed { // Finding the greatest timestamp again may take all batch headers.
		s.timesKnown, s.maxTime, s.maxTimeOffset = false, record.NoTimestamp, s.base
	}
	s.sinceIndex = 0
	s.firstKnown = s.firstKnown && pos > 0
	s.synced, s.writtenOut = min(s.synced, pos), min(s.writtenOut, pos)
	l.mu.Unlock()
	return nil
}

// TruncateFullyAndStartAt removes all records and restarts the empty log at an offset. The change is durable when
// it returns.
func (l *Log) TruncateFullyAndStartAt(o model.Offset, why Reason) error {
	l.removal.Lock()
	defer l.removal.Unlock()
	l.append.Lock()
	defer l.append.Unlock()
	if err := l.Err(); err != nil {
		return err
	}
	return l.wrap("truncate", l.restartWithoutRemote(o, why))
}

func (l *Log) restart(o model.Offset, why Reason) error {
	if err := l.release(EventTruncated, why, l.removalsFrom(0, 0, 0)...); err != nil {
		return err
	}
	return l.restartReleased(o)
}

// restartReleased empties a log whose records have been released.
func (l *Log) restartReleased(o model.Offset) error {
	// Record the restart as pending before any file is removed, so that Open completes it after a crash.
	if err := l.recordTruncation(truncation{Offset: o, Segment: o, Restart: true, Pending: true}, nil); err != nil {
		return err
	}
	if err := l.restartAt(o); err != nil {
		return l.fail(err)
	}
	return nil
}

func (l *Log) restartAt(o model.Offset) error {
	l.mu.Lock()
	removed := l.mu.segments
	for _, s := range removed {
		s.closeLocked()
	}
	l.mu.generation++
	l.mu.positions.reset()
	l.mu.start, l.mu.end, l.mu.synced, l.mu.journaled = o, o, o, o
	l.forgetRecoveryLocked(o)
	l.mu.Unlock()
	for _, s := range slices.Backward(removed) {
		if err := l.removeFiles(s.base, ""); err != nil {
			return err
		}
	}
	if err := l.removeSnapshots(-1); err != nil {
		return err
	}
	s, err := l.createSegment(o)
	if err != nil {
		return err
	}
	l.mu.Lock()
	l.mu.segments = []*segment{s}
	l.mu.Unlock()
	l.activeReady = true
	if err := l.trimEpochs(o, o); err != nil {
		return err
	}
	if err := l.fs.SyncDir(l.dir); err != nil {
		return err
	}
	// Clear Pending only now that the removals and the new segment are durable.
	return l.finishFullTruncation()
}

// SetStart advances the log start offset, for DeleteRecords or to follow the leader. It changes only memory; the
// next recovery point that the caller stores makes it durable. The next Retain deletes the segments that lie
// entirely below it.
func (l *Log) SetStart(o model.Offset) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.setStartLocked(o)
}

func (l *Log) setStartLocked(o model.Offset) error {
	if l.mu.err != nil {
		return l.mu.err
	}
	if o > l.mu.end {
		return l.wrap("set start", ErrOutOfRange)
	}
	l.mu.start = max(l.mu.start, o)
	return nil
}
