package commitlog

import (
	"cmp"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// loadTimes finds the greatest timestamp of a segment. Callers need not hold a lock, but unless timesKnown is set,
// the segment must not grow during the call.
func (l *Log) loadTimes(s *segment) error {
	l.mu.Lock()
	known, size, times, offsets := s.timesKnown, s.size, &s.times, &s.offsets
	l.mu.Unlock()
	if known {
		return nil
	}
	if err := l.loadIndex(offsets, isValidOffsetEntry); unlessDamage(err) != nil {
		return err
	}
	if err := l.loadIndex(times, isValidTimeEntry); unlessDamage(err) != nil {
		return err
	}
	l.mu.Lock()
	offs, tms := s.offsets, s.times
	l.mu.Unlock()
	ts, at, err := l.findTimes(s, offs, tms, size)
	guessed := vfs.IsUnreadable(err)
	if guessed {
		// The unreadable batches may be the newest. Assume the latest time that they can plausibly have.
		defer l.markSuspect(s, err) // The scrub must find the guess stored, in order to discard it.
		var info vfs.Info
		info, err = l.fs.Stat(l.path(s.base, logSuffix))
		ts = max(ts, info.ModTime)
	}
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !s.timesKnown {
		s.timesKnown, s.timesGuessed, s.maxTime, s.maxTimeOffset = true, guessed, ts, at
	}
	return nil
}

// hasGuessedTimes reports whether loadTimes could only estimate a segment's greatest timestamp.
func (l *Log) hasGuessedTimes(s *segment) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return s.timesGuessed
}

// findTimes returns the largest timestamp, from the last time index entry and the batches after it. Retention depends
// on the result, so the entry counts only if its batch confirms it. Otherwise findTimes scans all headers. If some
// are unreadable, it returns the largest timestamp that it has seen along with the error.
func (l *Log) findTimes(s *segment, offsets, times sparseIndex, size int64) (maxTime int64, at model.Offset, err error) {
	h, err := l.openFile(s)
	if err != nil {
		return 0, 0, err
	}
	defer h.release()
	var e [timeWidth]byte
	scan := func(pos int64) error {
		sc := newScanner(h, pos, size)
		defer sc.close()
		for sc.next() {
			if ts := sc.header.MaxTimestamp(); ts > maxTime {
				maxTime, at = ts, sc.header.LastOffset()
			}
		}
		if indexed, _ := entryTime(e[:]); vfs.IsUnreadable(sc.err) {
			maxTime = max(maxTime, indexed)
		}
		return unlessMalformed(sc.err)
	}
	maxTime, at = record.NoTimestamp, s.base
	if ok, err := times.last(l.fs, &e); err != nil || !ok {
		err = cmp.Or(unlessDamage(err), scan(0))
		return maxTime, at, err
	}
	pos, confirmed := l.confirmTimeEntry(readState{file: h, segment: s, base: s.base, size: size, offsets: offsets}, e[:])
	if confirmed {
		ts, rel := entryTime(e[:])
		maxTime, at = ts, s.base+model.Offset(rel)
	}
	err = scan(pos)
	return maxTime, at, err
}

// confirmTimeEntry returns the position of the batch that a time index entry refers to if that batch
// has the entry's timestamp, and 0 otherwise.
func (l *Log) confirmTimeEntry(r readState, entry []byte) (pos int64, confirmed bool) {
	ts, rel := entryTime(entry)
	offset := r.base + model.Offset(rel)
	r.generation = -1 // The caller did not capture a generation. -1 keeps the lookup from caching its index block.
	sc := newScanner(r.file, l.positionBefore(&r, offset), r.size)
	defer sc.close()
	for sc.next() {
		if sc.header.LastOffset() < offset {
			continue
		}
		if sc.header.BaseOffset() <= offset && sc.header.MaxTimestamp() == ts {
			return sc.pos, true
		}
		break
	}
	return 0, false
}

// loadFirstTime finds the max timestamp of the first batch.
func (l *Log) loadFirstTime(s *segment) error {
	if s.firstKnown || s.size == 0 {
		return nil
	}
	h, err := l.openFile(s)
	if err != nil {
		return err
	}
	defer h.release()
	ts, err := firstTime(h)
	if err == nil {
		s.firstKnown, s.firstTime = true, ts
	}
	return unlessDamage(err)
}

// firstTime is the max timestamp of the first batch of a file.
func firstTime(h *handle) (int64, error) {
	size, err := h.Size()
	if err != nil {
		return 0, err
	}
	sc := newScanner(h, 0, size)
	defer sc.close()
	if !sc.next() {
		return 0, noEOF(sc.err)
	}
	return sc.header.MaxTimestamp(), nil
}
