package commitlog

import (
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// A compacted segment replaces its originals in steps. Each step is durable before the next, so a crash leaves
// either the old segments or the new one. The file names and their meaning at startup are Kafka's:
//
//	.cleaned            written and synced; startup removes it
//	.cleaned → .swap    .log first; this commits the swap: if startup finds a .swap
//	                    and no .cleaned before it, it completes the remaining steps
//	originals → .deleted
//	.swap → plain names

// errGone reports that a reader's segment was deleted or replaced, so files opened by name may belong to another
// segment. The reader retries.
var errGone = errors.New("commitlog: segment is gone")

// retryIfReplaced retries read as long as it fails with errGone.
func retryIfReplaced[T any](l *Log, read func() (T, error)) (T, error) {
	for {
		v, err := read()
		if !errors.Is(err, errGone) {
			return v, err
		}
		if err := l.Err(); err != nil {
			return v, err
		}
	}
}

// isReplaced reports whether a segment was replaced, in which case its readers must retry.
func (l *Log) isReplaced(s *segment) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return s.replaced
}

func (l *Log) isGone(s *segment) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return s.gone
}

// swap replaces consecutive segments with a compacted one. If they have changed since they were read, it does
// nothing and returns ErrChanged.
func (l *Log) swap(old []*segment, w *cleanWriter, generation int64, now time.Time) error {
	l.removal.Lock()
	defer l.removal.Unlock()
	if err := l.mayReplace(old, generation); err != nil {
		return err
	}
	if err := w.pass.storeRecords(); err != nil {
		return err
	}
	suffixes := w.suffixes()
	if err := l.renameAll(w.base, suffixes, cleanedSuffix, swapSuffix); err != nil {
		return l.rollBackSwap(w, err)
	}
	s := w.sealed()
	l.replace(old, s, now)
	if err := l.completeSwap(old, s, suffixes); err != nil {
		return l.fail(err) // Only reopening the log recovers its state.
	}
	l.event(Event{Kind: EventCleaned, Segment: s.base, Offset: s.base, Bytes: sizeOf(old) - s.size})
	return l.recordSwapped(s, w.aborted)
}

func sizeOf(segments []*segment) (n int64) {
	for _, s := range segments {
		n += s.size
	}
	return n
}

// suffixes returns the suffixes of the files that the writer created.
func (w *cleanWriter) suffixes() []string {
	if len(w.aborted) == 0 {
		return []string{logSuffix, indexSuffix, timeSuffix}
	}
	return segmentSuffixes[:]
}

// mayReplace checks that the old segments are still in the log and sealed.
func (l *Log) mayReplace(old []*segment, generation int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.err != nil {
		return l.mu.err
	}
	first := slices.Index(l.mu.segments, old[0])
	if l.mu.generation != generation || first < 0 || first+len(old) >= len(l.mu.segments) ||
		!slices.Equal(l.mu.segments[first:first+len(old)], old) {
		return ErrChanged
	}
	return nil
}

func (l *Log) renameAll(base model.Offset, suffixes []string, from, to string) error {
	for _, suffix := range suffixes {
		path := l.path(base, suffix)
		if err := l.fs.Rename(path+from, path+to); err != nil {
			return err
		}
	}
	return l.fs.SyncDir(l.dir)
}

// rollBackSwap rolls back a swap that is not yet committed. If that fails, it takes the log offline.
func (l *Log) rollBackSwap(w *cleanWriter, err error) error {
	for _, suffix := range segmentSuffixes {
		rerr := l.fs.Remove(l.path(w.base, suffix) + swapSuffix)
		if rerr != nil && !errors.Is(rerr, fs.ErrNotExist) {
			return l.fail(errors.Join(err, rerr))
		}
	}
	if serr := l.fs.SyncDir(l.dir); serr != nil {
		return l.fail(errors.Join(err, serr))
	}
	return err
}

// replace makes readers see the new segment.
func (l *Log) replace(old []*segment, s *segment, now time.Time) {
	l.append.Lock()
	defer l.append.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	first := slices.Index(l.mu.segments, old[0])
	l.mu.segments = slices.Concat(l.mu.segments[:first], []*segment{s}, l.mu.segments[first+len(old):])
	l.mu.positions.reset()
	for _, o := range old {
		o.gone, o.replaced = true, true
		l.mu.deleted = append(l.mu.deleted, deletedSegment{o.base, now, o.file, o.size})
		o.closeLocked()
	}
}

func (l *Log) completeSwap(old []*segment, s *segment, suffixes []string) error {
	for _, o := range old {
		for _, suffix := range segmentSuffixes {
			if err := l.renameFileToDeleted(o, suffix); err != nil {
				return err
			}
		}
	}
	if err := l.fs.SyncDir(l.dir); err != nil {
		return err
	}
	// As long as the .log file has the suffix .swap, startup removes the files with plain names. It can rebuild the other
	// indexes, but would not miss a transaction index, so that is renamed only when the rest is durable.
	for some := range slices.Chunk(suffixes, len(segmentSuffixes)-1) {
		if err := l.renameAll(s.base, some, swapSuffix, ""); err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.finishSwap()
	if s.file != nil {
		l.files.register(s.file) // The file has its final name, so it can be closed and reopened.
	}
	return nil
}
