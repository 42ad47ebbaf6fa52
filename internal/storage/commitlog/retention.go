package commitlog

import (
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// Retention is the retention policy of a log. Zero values keep everything.
type Retention struct {
	// Age deletes segments whose greatest timestamp is older (retention.ms);
	// ignored if not positive.
	Age time.Duration
	// Bytes deletes the oldest segments while the others hold at least as many
	// (retention.bytes); ignored if not positive.
	Bytes int64
	// All deletes every segment, regardless of Age and Bytes.
	All bool
	// Oldest deletes this many of the oldest segments, regardless of Age and Bytes.
	Oldest int
	// Limit is the high watermark. Segments that reach past it are kept.
	Limit model.Offset
}

// RollExpired rolls the active segment if r.Age or r.All expires it, so that Retain can delete it. A roll takes a
// producer snapshot at the log end offset, so the caller must synchronize with the producer state as it does for
// Append. Nothing is synced.
func (l *Log) RollExpired(now time.Time, r Retention) error {
	l.append.Lock()
	defer l.append.Unlock()
	if err := l.Err(); err != nil {
		return err
	}
	s := l.active()
	if s.size == 0 || r.Age <= 0 && !r.All || l.End() > r.Limit {
		return nil
	}
	l.lastNow = now
	old, err := r.All, error(nil)
	if !old {
		old, err = l.olderThan(s, now.Add(-r.Age))
	}
	if err == nil && old {
		err = l.roll()
	}
	return l.wrap("roll", err)
}

// Retain deletes the segments that exceed retention or lie below the log start offset, oldest first, and advances
// the log start offset. It returns the number of deleted segments. It never deletes the active segment; see
// RollExpired.
//
// Deletion is a rename to .deleted, which is durable when Retain returns. DeleteExpired frees the space. Appends
// continue while Retain waits for the disk.
func (l *Log) Retain(now time.Time, r Retention) (int, error) {
	l.removal.Lock()
	defer l.removal.Unlock()
	if l.relies(l.ActiveBase()) {
		if err := l.Sync(); err != nil {
			return 0, err
		}
	}
	gone, err := l.takeOut(now, r)
	if err != nil || len(gone) == 0 {
		return 0, l.wrap("retain", err)
	}
	if err := l.retire(gone); err != nil {
		return 0, l.wrap("retain", l.fail(err))
	}
	return len(gone), l.wrap("retain", l.forgetEpochs())
}

// takeOut removes the deletable segments from the in-memory list and returns them.
func (l *Log) takeOut(now time.Time, r Retention) ([]*segment, error) {
	l.append.Lock()
	defer l.append.Unlock()
	if err := l.Err(); err != nil {
		return nil, err
	}
	l.lastNow = now
	n, err := l.retainable(now, r)
	if err != nil || n == 0 {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	gone := l.mu.segments[:n]
	l.mu.segments = slices.Clone(l.mu.segments[n:])
	l.mu.start = max(l.mu.start, l.mu.segments[0].base)
	for _, s := range gone {
		l.mu.deleted = append(l.mu.deleted, deletedSegment{s.base, now, s.file, s.size})
		s.gone = true
		s.closeLocked()
	}
	return gone, nil
}

// retainable returns how many of the oldest segments may be deleted.
func (l *Log) retainable(now time.Time, r Retention) (int, error) {
	surplus := l.Size() - r.Bytes
	sealed := len(l.mu.segments) - 1
	for i, s := range l.mu.segments[:sealed] {
		end := l.mu.segments[i+1].base
		if end > r.Limit || l.relies(end) { // The segment may have been sealed since Retain checked.
			return i, nil
		}
		gone := r.All || end <= l.Start() || i < r.Oldest || r.Bytes > 0 && surplus >= s.size
		if !gone && r.Age > 0 {
			old, err := l.olderThan(s, now.Add(-r.Age))
			if err != nil {
				return i, err
			}
			gone = old
		}
		if !gone {
			return i, nil
		}
		surplus -= s.size
	}
	return sealed, nil
}

// olderThan compares t with the segment's largest timestamp or, if no record has one, with the file's modification
// time.
func (l *Log) olderThan(s *segment, t time.Time) (bool, error) {
	ts, err := l.timeOf(s)
	return ts < t.UnixMilli(), err
}

// retire renames segment files to .deleted, oldest first. Renaming the .log file is what deletes a segment. That
// rename is made durable before the indexes and the next segment follow, so a crash leaves neither a gap nor a
// segment without its transaction index.
func (l *Log) retire(gone []*segment) error {
	if err := l.syncNames(); err != nil {
		return err
	}
	for _, s := range gone {
		if err := l.retireFile(s, logSuffix); err != nil {
			return err
		}
		if err := l.fs.SyncDir(l.dir); err != nil {
			return err
		}
		for _, suffix := range besideSuffixes {
			if err := l.retireFile(s, suffix); err != nil {
				return err
			}
		}
		l.event(Event{Kind: EventDeleted, Segment: s.base, Offset: s.base, Bytes: s.size})
	}
	return nil
}

// syncNames makes the directory entries of all segments durable. It must precede any segment deletion. Otherwise a
// power failure could keep the deletion and lose the following segment, and the shortened log would assign offsets
// twice.
func (l *Log) syncNames() error {
	l.mu.Lock()
	changes, synced := l.mu.dirChanges, l.mu.dirSynced
	l.mu.Unlock()
	if changes == synced {
		return nil
	}
	if err := l.fs.SyncDir(l.dir); err != nil {
		return err
	}
	l.mu.Lock()
	l.mu.dirSynced = max(l.mu.dirSynced, changes)
	l.mu.Unlock()
	return nil
}

func (l *Log) retireFile(s *segment, suffix string) error {
	path := l.path(s.base, suffix)
	if err := l.fs.Rename(path, path+deletedSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// DeleteExpired removes the files of segments that were deleted at least delay ago (file.delete.delay.ms). It
// returns the number of segments still pending removal.
func (l *Log) DeleteExpired(now time.Time, delay time.Duration) (waiting int, err error) {
	l.removal.Lock()
	defer l.removal.Unlock()
	if err := l.Err(); errors.Is(err, ErrClosed) {
		return 0, err // The directory may have a new owner.
	}
	l.mu.Lock()
	due := 0
	for due < len(l.mu.deleted) && now.Sub(l.mu.deleted[due].at) >= delay {
		due++
	}
	gone := l.mu.deleted[:due]
	l.mu.deleted = l.mu.deleted[due:]
	l.holdLocked(gone, now)
	waiting = len(l.mu.deleted)
	l.mu.Unlock()
	for _, d := range gone {
		for _, suffix := range segmentSuffixes {
			rerr := l.fs.Remove(l.path(d.base, suffix) + deletedSuffix)
			if rerr != nil && !errors.Is(rerr, fs.ErrNotExist) {
				err = errors.Join(err, rerr)
			}
		}
	}
	return waiting, l.wrap("delete", err)
}
