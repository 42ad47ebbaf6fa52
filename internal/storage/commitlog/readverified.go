package commitlog

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog/gaps"
	"github.com/barnabas-log/barnabas/model"
)

// ReadUncommitted is [Log.Read] for a follower that fetches records above the high watermark. Those were verified when
// they were appended moments ago, and the follower verifies them again, so they are returned without being read.
func (l *Log) ReadUncommitted(from, limit model.Offset, maxBytes int, minOneBatch bool) (View, error) {
	if int64(from) >= l.appendedFrom.Load() {
		if v, err := l.Read(from, limit, maxBytes, minOneBatch); !isDamage(err) && !errors.Is(err, fs.ErrNotExist) {
			return v, err
		}
	}
	return l.ReadVerified(from, limit, maxBytes, minOneBatch)
}

// ReadVerified is [Log.Read], but it verifies the checksums, offsets and leader epochs of
// the batches that it returns. The view ends before known damage. If the first batch is
// damaged, or if the read runs into new damage, it returns [ErrDamaged]; new damage also
// raises [EventSuspect].
func (l *Log) ReadVerified(from, limit model.Offset, maxBytes int, minOneBatch bool) (View, error) {
	return l.readIntact(from, limit, func(r readState) (View, error) { return l.readVerified(r, from, limit, maxBytes, minOneBatch) })
}

// readIntact calls read for the segment that holds offset `from`, and then for the following segments until one returns
// data. It turns malformed and unreadable data into ErrDamaged. If read returns a view with a different file handle than it was given,
// that view must hold its own reference.
func (l *Log) readIntact(from, limit model.Offset, read func(readState) (View, error)) (View, error) {
	for at := from; ; {
		r, ok, err := l.captureReadState(at, from, limit)
		if errors.Is(err, fs.ErrNotExist) && r.segment != nil {
			// If r.segment is nil, err is the reason why the log is offline, not a missing file.
			err = l.markSuspect(r.segment, errFileMissing)
		}
		if err != nil || !ok {
			return View{from: from, end: from}, l.wrap("read", err)
		}
		v, err := read(r)
		if v.file != nil && v.file != r.file {
			r.file.release()
			r.file = v.file
		}
		l.mu.Lock()
		changed := r.segment.replaced || l.mu.generation != r.generation
		l.mu.Unlock()
		if err == nil && v.size > 0 && !changed {
			return v, nil
		}
		r.file.release()
		switch {
		case changed:
		case isDamage(err):
			return View{}, l.wrap("read", l.markSuspect(r.segment, err))
		case err != nil || !v.past:
			return View{from: from, end: from}, l.wrap("read", err)
		default:
			at = r.end
		}
	}
}

// intactPart is the part of a segment between two damaged ranges.
type intactPart struct {
	position, end int64
	from, to      model.Offset
	// cut is set if damage follows this part. indexed is set if position comes from the offset index.
	cut, indexed bool
}

// intactPartAt returns the intact part in which to read an offset. The part starts before the batch that holds the
// offset, because a wrong base offset can be detected only by comparing neighbouring batches.
func (l *Log) intactPartAt(r *readState, from model.Offset, damage []DamagedRange) (intactPart, error) {
	if at := r.segment.recovered; at.pos > 0 && at.offset == from && len(damage) == 0 && r.generation == l.generationAtOpen {
		// The recovery point confirms this offset, so the replay at startup need not read the index or older batches.
		return intactPart{position: at.pos, end: r.size, from: from, to: r.end}, nil
	}
	p := intactPart{position: l.positionBefore(r, from-1), end: r.size, from: r.base, to: r.end}
	p.indexed = p.position > 0
	for _, d := range damage {
		switch {
		case errors.Is(d.Err, errIndex): // Index damage is sorted before other damage.
			p.position, p.indexed = 0, false
		case d.To <= from && d.End > p.position:
			p.position, p.from, p.indexed = d.End, d.To, false
		case d.To <= from:
		case d.From <= from && d.From < d.To:
			return p, damagedAt(d)
		default:
			p.end, p.to, p.cut = d.Position, d.From, d.From < d.To
			return p, nil
		}
	}
	return p, nil
}

func damagedAt(d DamagedRange) error {
	return fmt.Errorf("%w: offsets %d to %d in %s", ErrDamaged, d.From, d.To-1, d.File())
}

// damageAfterGap is the [ErrDamaged] of a read that begins in an offset gap, if known damage follows that gap.
type damageAfterGap struct{ from, segment model.Offset }

func (e *damageAfterGap) Error() string {
	return fmt.Sprintf("%v: from offset %d in %s", ErrDamaged, e.from, FileName(e.segment, logSuffix))
}

func (e *damageAfterGap) Unwrap() error { return ErrDamaged }

// readVerified returns a verified view of one segment.
func (l *Log) readVerified(r readState, from, limit model.Offset, maxBytes int, minOneBatch bool) (View, error) {
	l.mu.Lock()
	health := r.segment.health
	l.mu.Unlock()
	v := View{file: r.file, from: from, end: from, past: true}
	part, err := l.intactPartAt(&r, from, health.damage)
	if err != nil {
		return v, err
	}
	var epochs epochHistory
	if !health.epochsDiffer {
		epochs = l.epochHistory()
	}
	bad := func(pos int64, err error) (View, error) { return v, &Damage{FileName(r.base, logSuffix), pos, err} }
	if !r.last && l.wasOverwritten(r.segment, r.file, r.size) {
		return bad(0, errOffsetSum)
	}

	// The loop also checks the header of the first batch that does not fit the view.
	buf := copyBuffers.Get().(*[]byte)
	defer copyBuffers.Put(buf)
	c := &batchChecker{file: r.file, end: part.end, base: r.base, buf: (*buf)[:min(len(*buf), 2*scanBlock+min(max(maxBytes, 0), copyBlock))]}
	if r.checker != nil {
		c.buf = r.checker.buf
		defer func() { r.checker.at, r.checker.filled = c.at, c.filled }()
	}
	if r.start >= 0 {
		c.aheadTo = r.start + int64(max(maxBytes, 0)) + scanBlock
	}
	sc := newScanner(checkerReader{c}, part.position, part.end)
	defer sc.close()
	skipped, next := int64(-1), part.from
	for sc.next() {
		b := sc.header
		outOfOrder := b.BaseOffset() < next || b.LastOffset() < b.BaseOffset() || b.LastOffset() >= part.to
		contradictsIndex := part.indexed && sc.pos == part.position && b.BaseOffset() >= from
		if outOfOrder || contradictsIndex {
			return bad(sc.pos, errInvalidHeader)
		}
		next = b.End()
		if b.LastOffset() < from {
			skipped = sc.pos
			continue
		}
		if v.past {
			v.past, v.pos, c.aheadTo = false, sc.pos, sc.pos+int64(max(maxBytes, 0))+scanBlock
			if b.BaseOffset() <= from {
				skipped = -1
			}
		}
		if b.LastOffset() >= limit && v.size == 0 {
			// The first batch lies past the limit, so the view is empty. Verify the batch anyway: if a damaged offset
			// put it past the limit, the reader would wait forever.
			if err := c.verify(sc.pos); err != nil {
				return v, err
			}
			if sc.next() && sc.header.BaseOffset() < next {
				return bad(sc.pos, errInvalidHeader)
			}
			break
		}
		exceedsMaxBytes := int64(v.size)+sc.size > int64(maxBytes) && (v.size > 0 || !minOneBatch)
		if b.LastOffset() >= limit || exceedsMaxBytes {
			break
		}
		if !epochs.matches(b) {
			return bad(sc.pos, errLeaderEpoch)
		}
		if err := c.verify(sc.pos); err != nil {
			return v, err
		}
		v.size, v.end = v.size+int(sc.size), b.End()
	}
	if sc.err != nil {
		return v, sc.err
	}
	if skipped >= 0 { // The offset seems to lie in a gap. Verify the preceding batch, which may hold it if its header is corrupt.
		if err := c.verify(skipped); err != nil {
			return v, err
		}
	}
	switch {
	case !v.past:
		return v, nil
	case part.cut:
		return v, &damageAfterGap{from: part.to, segment: r.base}
	case r.last:
		return bad(r.size, errMissing)
	case health.tailAccepted:
		return v, nil
	}
	gap, err := l.gapAfter(r.segment, l.facts(), gaps.Segment{Base: r.base, End: next, Next: r.end, Size: r.size})
	if err == nil && gap.Verdict == gaps.Lost {
		return bad(r.size, missingError(gap))
	}
	return v, err
}

// verify verifies the checksum of the batch at a position.
func (c *batchChecker) verify(pos int64) error {
	_, bad, err := c.batchAt(pos)
	if bad != nil {
		return &Damage{FileName(c.base, logSuffix), pos, bad}
	}
	return err
}

// checkerReader lets a scanner read through the buffer of a checker, so that the file is read once.
type checkerReader struct{ c *batchChecker }

func (r checkerReader) ReadAt(p []byte, off int64) (int, error) {
	if len(p) <= len(r.c.buf) {
		if b, err := r.c.bytes(off, len(p)); err == nil {
			return copy(p, b), nil
		}
	}
	return r.c.file.ReadAt(p, off)
}
