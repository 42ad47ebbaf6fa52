package commitlog

import (
	"errors"
	"math"

	"github.com/barnabas-log/barnabas/model"
)

// checkKnownDamage stops a pass over a log that waits for a repair. A new segment would hide
// the damage, and the repair relies on the cleaner checkpoint standing still.
func (p *cleanPass) checkKnownDamage() error {
	if all := p.l.Damaged(); len(all) > 0 {
		return errors.Join(ErrDamaged, &Damage{all[0].File(), all[0].Position, all[0].Err})
	}
	return nil
}

// checkSegment runs after the cleaner has read a whole segment. It looks for the damage that
// no checksum shows, which would pass for the cleaner's own work afterwards.
func (p *cleanPass) checkSegment(s *segment, m segmentSummary) error {
	next := p.endOf(s)
	_, missing, err := p.l.missingTail(s, s.size, m, next, p.cleanedTo)
	if err != nil {
		return err
	}
	sumMatches, err := p.l.checkOffsetSum(s, s.size, m)
	switch {
	case err != nil:
		return err
	case missing:
		err = errMissing
	case m.end > next:
		err = errInvalidHeader
	case !sumMatches:
		err = errOffsetSum
	default:
		return nil
	}
	return p.l.markSuspect(s, &Damage{FileName(s.base, logSuffix), s.size, err})
}

// record describes the segment that the writer has produced, or has left as it was.
func (w *cleanWriter) record(next model.Offset) segmentRecord {
	return segmentRecord{w.base, w.segment.size, next, w.summary.offsetSum}
}

// storeRecords makes the records and removals of the pass durable. The caller holds removal.
func (p *cleanPass) storeRecords() error {
	if len(p.records) == 0 {
		return nil
	}
	err := p.l.recordSegments(p.records, p.removedEnd)
	p.records = nil
	return err
}

// storeLastRecords stores the records of the unchanged segments after the last swap.
func (p *cleanPass) storeLastRecords() error {
	l := p.l
	l.removal.Lock()
	defer l.removal.Unlock()
	l.mu.Lock()
	changed := l.mu.err != nil || l.mu.generation != p.generation
	l.mu.Unlock()
	if changed {
		return nil
	}
	return p.storeRecords()
}

// removalLimit returns the offset from which tombstones and markers have to stay.
func (p *cleanPass) removalLimit() model.Offset {
	if p.o.RemovalLimit == nil {
		return math.MaxInt64
	}
	return p.o.RemovalLimit()
}

// mayRemove decides on a tombstone or marker whose delete horizon has passed, and notes its removal.
func (p *cleanPass) mayRemove(at model.Offset) bool {
	if at >= p.keepFrom {
		return false
	}
	p.removedEnd = max(p.removedEnd, at+1)
	return true
}
