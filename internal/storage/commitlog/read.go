package commitlog

import (
	"errors"
	"sort"

	"github.com/barnabas-log/barnabas/model"
)

// readState is the state of one segment that a reader captured under mu.
type readState struct {
	file       *handle
	segment    *segment
	base       model.Offset
	size       int64
	end        model.Offset // An upper bound on the segment's end offset.
	offsets    sparseIndex
	start      int64 // Position of the first batch to read, -1 if not known.
	stop       int64 // Position of the limit, -1 if not known.
	generation int64
	last       bool // The segment is the active one.
	// checker, if not nil, supplies the buffer that readVerified reads into, so that the caller can use the bytes afterwards.
	checker *batchChecker
}

// Read returns whole batches from one segment, starting with the batch that holds offset `from`, or the next one if
// compaction removed it. All batches are below limit and total at most maxBytes, except that minOneBatch returns
// the first batch regardless of its size. The view is empty if there is nothing to read. The caller must close it.
//
// Read returns ErrOutOfRange if from is below the log start offset or above the log end offset.
func (l *Log) Read(from, limit model.Offset, maxBytes int, minOneBatch bool) (View, error) {
	for at := from; ; {
		r, ok, err := l.captureReadState(at, from, limit)
		if err != nil {
			return View{}, l.wrap("read", err)
		}
		if !ok {
			return View{from: from, end: from}, nil
		}
		v, err := l.readSegment(r, from, limit, maxBytes, minOneBatch)
		if err == nil && v.size > 0 {
			return v, nil
		}
		r.file.release()
		if errors.Is(err, errGone) || l.isReplaced(r.segment) {
			continue
		}
		if err != nil {
			return View{}, l.wrap("read", err)
		}
		if r.last || !v.past {
			return View{from: from, end: from}, nil
		}
		at = r.end // The rest of the segment holds nothing at or after from.
	}
}

// captureReadState captures the segment that holds an offset. ok is false if there is nothing to read below the limit.
func (l *Log) captureReadState(at, from, limit model.Offset) (r readState, ok bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.err != nil {
		return r, false, l.mu.err
	}
	if from < l.mu.start || from > l.mu.end {
		return r, false, ErrOutOfRange
	}
	if at >= limit || at >= l.mu.end {
		return r, false, nil
	}
	i := l.segmentIndexLocked(at)
	s := l.mu.segments[i]
	r = readState{
		segment: s, base: s.base, size: s.size, end: l.mu.end, offsets: s.offsets, start: -1, stop: -1,
		generation: l.mu.generation, last: i == len(l.mu.segments)-1,
	}
	if !r.last {
		r.end = l.mu.segments[i+1].base
	}
	if at == s.base {
		r.start = 0
	} else if p, found := l.mu.positions.find(at); found && p.segment == s.base {
		r.start = p.pos
	}
	if p, found := l.mu.positions.find(limit); found && p.segment == s.base {
		r.stop = p.pos
	}
	r.file, err = l.openLocked(s)
	return r, err == nil, err
}

// segmentIndexLocked returns the index of the segment whose range contains an offset.
func (l *Log) segmentIndexLocked(o model.Offset) int { return segmentIndex(l.mu.segments, o) }

func segmentIndex(segments []*segment, o model.Offset) int {
	return sort.Search(len(segments)-1, func(i int) bool { return segments[i+1].base > o })
}

// segmentsFrom returns the segment whose range contains an offset, or else the first one, and all later segments.
func (l *Log) segmentsFrom(o model.Offset) []*segment {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.segments[l.segmentIndexLocked(o):]
}

// openSegment captures a segment for lookups. The caller releases its file.
func (l *Log) openSegment(s *segment) (readState, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	h, err := l.openLocked(s)
	return readState{file: h, segment: s, base: s.base, size: s.size, offsets: s.offsets, generation: l.mu.generation}, err
}

// readSegment builds a view of one segment. A non-empty view takes over the reference to the file.
func (l *Log) readSegment(r readState, from, limit model.Offset, maxBytes int, minOneBatch bool) (View, error) {
	v := View{file: r.file, from: from, end: from}
	start := r.start
	if start < 0 {
		sc := newScanner(r.file, l.positionBefore(&r, from), r.size)
		for sc.next() && sc.header.LastOffset() < from {
		}
		start = sc.pos
		sc.close()
		if sc.err != nil {
			return v, sc.err
		}
	}
	if start >= r.size {
		v.past = true
		return v, nil
	}
	stop, end, err := l.findStop(r, start, limit, maxBytes, minOneBatch)
	if err != nil || stop == start {
		return v, err
	}
	v.pos, v.size, v.end = start, int(stop-start), end
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.segment.replaced {
		return View{}, errGone // The index may have belonged to the replacement segment.
	}
	if l.mu.generation == r.generation && stop < r.size {
		l.mu.positions.add(cachedPosition{end, r.base, stop})
	}
	return v, nil
}

// findStop returns where a view that begins at start ends.
func (l *Log) findStop(r readState, start int64, limit model.Offset, maxBytes int, minOneBatch bool) (int64, model.Offset, error) {
	space := start + int64(max(maxBytes, 0))
	if r.size <= space && limit >= r.end {
		return r.size, r.end, nil
	}
	if r.stop >= start && r.stop <= space {
		return r.stop, limit, nil
	}
	sc := newScanner(r.file, max(start, l.lastBefore(&r, limit, space)), r.size)
	defer sc.close()
	stop, end := start, model.NoOffset
	for sc.next() {
		first := sc.pos == start
		exceedsMaxBytes := sc.pos+sc.size > space && !(first && minOneBatch)
		if sc.header.LastOffset() >= limit || exceedsMaxBytes {
			break
		}
		stop, end = sc.pos+sc.size, sc.header.End()
	}
	if stop == start && sc.err == nil && sc.pos > start {
		// The indexed batch itself does not fit, so the view ends where that batch begins.
		return sc.pos, sc.header.BaseOffset(), nil
	}
	if stop == r.size {
		end = r.end
	}
	return stop, end, sc.err
}

// positionBefore returns a position at or before the batch that holds an offset.
func (l *Log) positionBefore(r *readState, o model.Offset) int64 {
	rel := relative(r.base, o)
	return l.lookup(r, func(e []byte) bool {
		last, _ := entryOffset(e)
		return last > rel
	})
}

// lastBefore returns the position of the last indexed batch that ends below offset limit and begins before position
// space.
func (l *Log) lastBefore(r *readState, limit model.Offset, space int64) int64 {
	rel := relative(r.base, limit)
	return l.lookup(r, func(e []byte) bool {
		last, pos := entryOffset(e)
		return last >= rel || int64(pos) >= space
	})
}

// relative converts an offset to an index's relative offset. Values out of range are clamped to sort before or
// after all entries.
func relative(base, o model.Offset) uint32 {
	return uint32(max(0, min(o-base, maxRelative+1)))
}

// lookup returns the position in the last index entry for which after is false. If the index is unreadable or wrong,
// the scan begins at the start of the segment, which is slower but correct.
func (l *Log) lookup(r *readState, after func(e []byte) bool) int64 {
	if r.offsets.unknown {
		if err := l.loadIndex(&r.segment.offsets, isValidOffsetEntry); err != nil {
			return 0
		}
		l.mu.Lock()
		r.offsets = r.segment.offsets
		l.mu.Unlock()
	}
	var e [timeWidth]byte
	hot := r.offsets.cachedFrom
	had := r.offsets.cached != nil
	n, err := r.offsets.search(l.fs, &e, after)
	if err != nil || n == 0 {
		return 0
	}
	readNewBlock := r.offsets.cached != nil && (!had || r.offsets.cachedFrom != hot)
	if readNewBlock {
		l.cacheIndexBlock(r)
	}
	if _, pos := entryOffset(e[:]); int64(pos) < r.size {
		return int64(pos)
	}
	return 0
}

// cacheIndexBlock caches an index block for the next reader, unless the log was truncated meanwhile.
func (l *Log) cacheIndexBlock(r *readState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.generation == r.generation {
		r.segment.offsets.cached, r.segment.offsets.cachedFrom = r.offsets.cached, r.offsets.cachedFrom
	}
}

// loadIndex counts the entries of an index file on first use. Callers need not hold a lock.
func (l *Log) loadIndex(x *sparseIndex, ok func(entry, first []byte) bool) error {
	l.mu.Lock()
	c := *x
	l.mu.Unlock()
	if !c.unknown {
		return nil
	}
	if err := c.load(l.fs, ok); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if x.unknown {
		x.inFile, x.unknown, x.untrimmed = c.inFile, false, c.untrimmed
	}
	return nil
}
