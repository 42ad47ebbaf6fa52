package commitlog

import (
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// TimePoint is a record, and the leader epoch of its batch, found by time. If
// there is none, Offset is model.NoOffset, Timestamp record.NoTimestamp and
// Epoch model.NoEpoch.
type TimePoint struct {
	Offset    model.Offset
	Timestamp int64
	Epoch     model.Epoch
}

// noPoint is the result if no record matches.
var noPoint = TimePoint{model.NoOffset, record.NoTimestamp, model.NoEpoch}

// errFound ends a walk.
var errFound = errors.New("found")

// OffsetForTime finds the first record at or after the start of the log whose
// timestamp, in milliseconds since 1970, is not below ts.
func (l *Log) OffsetForTime(ts int64) (TimePoint, error) {
	p, err := retryIfReplaced(l, func() (TimePoint, error) { return l.offsetForTime(ts) })
	return p, l.wrap("offset for time", err)
}

func (l *Log) offsetForTime(ts int64) (TimePoint, error) {
	for _, s := range l.segmentsFromStart() {
		p, err := l.searchSegment(s, ts)
		if err != nil || p.Offset >= 0 {
			return p, err
		}
	}
	return noPoint, nil
}

// MaxTimestamp finds the record with the greatest timestamp, the first of them
// if there are several.
func (l *Log) MaxTimestamp() (TimePoint, error) {
	p, err := retryIfReplaced(l, l.maxTimestamp)
	return p, l.wrap("max timestamp", err)
}

func (l *Log) maxTimestamp() (TimePoint, error) {
	var best *segment
	var ts int64 = record.NoTimestamp
	for _, s := range l.segmentsFromStart() {
		if err := l.loadTimes(s); err != nil {
			return noPoint, err
		}
		l.mu.Lock()
		t := s.maxTime
		l.mu.Unlock()
		if t > ts {
			best, ts = s, t
		}
	}
	if best == nil {
		return noPoint, nil
	}
	guessed := l.hasGuessedTimes(best)
	p, err := l.searchSegment(best, ts)
	if err == nil && p.Offset < 0 && guessed {
		err = l.lookupFailed(best, errors.New("the greatest timestamp may be in a damaged batch"))
	}
	return p, err
}

func (l *Log) segmentsFromStart() []*segment {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.segments[l.segmentIndexLocked(l.mu.start):]
}

// searchSegment finds the first record of a segment whose timestamp is at least ts.
func (l *Log) searchSegment(s *segment, ts int64) (TimePoint, error) {
	if err := l.loadTimes(s); err != nil {
		return noPoint, err
	}
	l.mu.Lock()
	late, times, start := s.maxTime >= ts && s.size > 0, s.times, max(l.mu.start, s.base)
	l.mu.Unlock()
	if !late {
		return noPoint, nil
	}
	// All records up to the last entry below ts are too early.
	var e [timeWidth]byte
	n, err := times.search(l.fs, &e, func(e []byte) bool {
		t, _ := entryTime(e)
		return t >= ts
	})
	if err == nil && n > 0 && l.isTimeEntryConfirmed(s, e[:]) {
		_, rel := entryTime(e[:])
		start = max(start, s.base+model.Offset(rel))
	}
	point := noPoint
	err = l.walkSegment(s, start, func(sc *scanner) error {
		if sc.header.MaxTimestamp() < ts {
			return nil
		}
		b := make([]byte, sc.size)
		if _, err := sc.source.ReadAt(b, sc.pos); err != nil {
			return noEOF(err)
		}
		batch, _, err := record.Next(b)
		if err != nil {
			return err
		}
		p, ok, err := firstSince(batch, ts, l.Start())
		if ok {
			point = p
			return errFound
		}
		return err
	})
	if err == errFound {
		err = nil
	} else if isDamage(err) {
		err = l.lookupFailed(s, err)
	}
	return point, err
}

// lookupFailed returns the error for a lookup that ran into damage. If that damage is known already, it requests no
// scrub, because each retry of the client would then have the whole segment read again.
func (l *Log) lookupFailed(s *segment, reason error) error {
	l.mu.Lock()
	known := len(s.health.damage) > 0
	l.mu.Unlock()
	if known {
		return fmt.Errorf("%w: %w", ErrDamaged, reason)
	}
	return l.markSuspect(s, reason)
}

func (l *Log) isTimeEntryConfirmed(s *segment, entry []byte) bool {
	l.mu.Lock()
	h, err := l.openLocked(s)
	r := readState{file: h, segment: s, base: s.base, size: s.size, offsets: s.offsets}
	l.mu.Unlock()
	if err != nil {
		return false
	}
	defer h.release()
	_, confirmed := l.confirmTimeEntry(r, entry)
	return confirmed
}

// walkSegment calls each for every batch header, starting with the batch that holds an offset.
func (l *Log) walkSegment(s *segment, from model.Offset, each func(*scanner) error) error {
	l.mu.Lock()
	r := readState{segment: s, base: s.base, size: s.size, offsets: s.offsets}
	h, err := l.openLocked(s)
	l.mu.Unlock()
	if err != nil {
		return err
	}
	defer h.release()
	pos := l.positionBefore(&r, from)
	if l.isReplaced(s) {
		return errGone
	}
	sc := newScanner(h, pos, r.size)
	defer sc.close()
	for sc.next() {
		if sc.header.LastOffset() < from {
			continue
		}
		if err := each(&sc); err != nil {
			return err
		}
	}
	return sc.err
}

// firstSince finds the first record of a batch, at or after start, whose timestamp is at least ts.
func firstSince(b record.Batch, ts int64, start model.Offset) (TimePoint, bool, error) {
	at, stamp, ok, err := b.FirstSince(ts, start)
	if err != nil || !ok {
		return noPoint, false, err
	}
	return TimePoint{at, stamp, b.LeaderEpoch()}, true, nil
}
