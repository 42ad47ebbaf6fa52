package commitlog

import (
	"errors"
	"fmt"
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
	return nil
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
	if err := l.renameAll(s.base, suffixes, swapSuffix, ""); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.finishSwap()
	if s.file != nil {
		l.files.register(s.file) // The file has its final name, so it can be closed and reopened.
	}
	return nil
}

// finishSwaps completes interrupted swaps at startup, like Kafka's LogLoader. A .cleaned file is incomplete, and so
// is any .swap file at or after its offset; both are removed. The other .swap files are complete and replace the
// segments in their offset range.
func (l *Log) finishSwaps() error {
	files, err := l.dropUnfinished()
	if err != nil {
		return err
	}
	from, to, err := l.swapRange(files)
	if err != nil {
		return err
	}
	for _, f := range files {
		if isSegmentFile(f.suffix) && f.base >= from && f.base < to {
			if err := l.fs.Remove(l.path(f.base, f.suffix)); err != nil {
				return err
			}
		}
	}
	// A crash must not leave a new segment next to one that it replaced.
	if err := l.fs.SyncDir(l.dir); err != nil {
		return err
	}
	for _, f := range files {
		plain, swap := cutSuffix(f.suffix, swapSuffix)
		if !swap {
			continue
		}
		if err := l.fs.Rename(l.path(f.base, f.suffix), l.path(f.base, plain)); err != nil {
			return err
		}
	}
	return nil // The caller syncs the directory.
}

// swapFile is a file in the directory whose name is an offset and a suffix.
type swapFile struct {
	base   model.Offset
	suffix string
}

func cutSuffix(suffix, last string) (plain string, ok bool) {
	n := len(suffix) - len(last)
	if n <= 0 || suffix[n:] != last {
		return suffix, false
	}
	return suffix[:n], true
}

func isSegmentFile(suffix string) bool { return slices.Contains(segmentSuffixes[:], suffix) }

// dropUnfinished removes the files of incomplete compactions and returns the remaining files.
func (l *Log) dropUnfinished() ([]swapFile, error) {
	infos, err := l.fs.ReadDir(l.dir)
	if err != nil {
		return nil, err
	}
	var files []swapFile
	unfinished := model.Offset(1<<63 - 1)
	for _, info := range infos {
		base, suffix, ok := ParseFileName(info.Name)
		if !ok || info.Dir {
			continue
		}
		if _, cleaned := cutSuffix(suffix, cleanedSuffix); cleaned {
			unfinished = min(unfinished, base)
		}
		files = append(files, swapFile{base, suffix})
	}
	// Remove the .swap files first. Without the .cleaned file they would look complete.
	drop := func(last string) (err error) {
		files = slices.DeleteFunc(files, func(f swapFile) bool {
			_, is := cutSuffix(f.suffix, last)
			if err != nil || !is || f.base < unfinished {
				return false
			}
			err = l.fs.Remove(l.path(f.base, f.suffix))
			return err == nil
		})
		return err
	}
	if err := drop(swapSuffix); err != nil {
		return nil, err
	}
	if unfinished < 1<<63-1 {
		if err := l.fs.SyncDir(l.dir); err != nil {
			return nil, err
		}
	}
	return files, drop(cleanedSuffix)
}

// swapRange returns the offset range that the complete swaps cover, which is empty if there are none.
func (l *Log) swapRange(files []swapFile) (from, to model.Offset, err error) {
	from, to = 1<<63-1, -1
	for _, f := range files {
		if f.suffix != logSuffix+swapSuffix {
			continue
		}
		end, err := l.endOfFile(f)
		if err != nil {
			return 0, 0, err
		}
		from, to = min(from, f.base), max(to, end)
	}
	return from, to, nil
}

func (l *Log) endOfFile(f swapFile) (model.Offset, error) {
	h, err := l.fs.Open(l.path(f.base, f.suffix))
	if err != nil {
		return 0, err
	}
	defer h.Close()
	size, err := h.Size()
	if err != nil {
		return 0, err
	}
	sc := newScanner(h, 0, size)
	defer sc.close()
	end := f.base
	for sc.next() {
		end = max(end, sc.header.End())
	}
	if sc.err != nil {
		return 0, fmt.Errorf("%s: %w", FileName(f.base, f.suffix), sc.err)
	}
	return end, nil
}
