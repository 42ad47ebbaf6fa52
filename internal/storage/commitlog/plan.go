package commitlog

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog/gaps"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Recovery has three steps. The survey reads the part of the log that the recovery point does not cover, and changes
// nothing. planRecovery, a pure function, decides what to do about the findings. Then the plan is applied.
// docs/internals/decisions/0012-recovery-by-design.md has the reasoning.

// finding is what the survey found in one segment.
type finding struct {
	base model.Offset
	size int64
	// end is the end offset of the last intact batch. It is model.NoOffset if the segment was trusted without being read.
	end   model.Offset
	holes []hole
	// firstEpoch is the leader epoch of the first intact batch, if end is above base.
	firstEpoch model.Epoch
	// continuesPoint is set if an intact batch begins at the position and the offset of the recovery point.
	continuesPoint bool
	// unconfirmed is set if an offset gap precedes the last batch, and nothing shows that the gap is real and not a
	// damaged base offset.
	unconfirmed bool
}

// evidence is the input of planRecovery.
type evidence struct {
	// log has no start offset, because the stored one may be another log's.
	log      gaps.Log
	segments []finding
	// durable is an offset below which all records were once synced. No hole below it is a torn write.
	durable model.Offset
	// journal has the journal's batches from firstGap on.
	journal journalChain
}

// firstGap returns the lowest offset at which the journal may have to fill a hole. That excludes a torn end of the log.
func (e evidence) firstGap() model.Offset {
	first := model.Offset(math.MaxInt64)
	for i, s := range e.segments {
		isLast := i == len(e.segments)-1
		for _, h := range s.holes {
			if h.To >= 0 || !isLast {
				first = min(first, h.From)
			}
		}
		if !isLast && s.end >= 0 && s.end != e.segments[i+1].base {
			first = min(first, s.end)
		}
	}
	return first
}

// plan is what recovery does to a log.
type plan struct {
	// fills are the holes to overwrite with batches from the journal.
	fills []fill
	// holes stay in the log, between intact batches, until they are repaired.
	holes []DamagedRange
	// redundant lists the segments, by index, whose records are all in an earlier segment too.
	redundant []int
	// cut, if not nil, is where the log ends.
	cut *cut
	// doubt is why the log may lack acknowledged records at its end, or "".
	doubt string
}

// fill overwrites a hole. If atEnd is set, the file ends after the batches.
type fill struct {
	segment  int
	position int64
	batches  []byte
	atEnd    bool
}

// cut removes everything from a position in a segment on.
type cut struct {
	segment  int
	position int64
	offset   model.Offset
	reason   Reason
}

// planRecovery decides where the log ends, and what becomes of each hole before that.
func planRecovery(e evidence) (p plan) {
	for i := 0; i < len(e.segments); {
		s, next := e.segments[i], i+1
		// A directory that was copied during a compaction has both a merged segment and its originals.
		for ; next < len(e.segments) && e.segments[next].isWithin(s.end); next++ {
			p.redundant = append(p.redundant, next)
		}
		nextBase := model.NoOffset
		if next < len(e.segments) && e.segments[next].base >= s.end {
			nextBase = e.segments[next].base
		}
		for _, h := range s.holesBefore(nextBase, &e.log) {
			if !p.decide(e, i, h) {
				return p
			}
		}
		if next < len(e.segments) && nextBase < 0 {
			// The next segment overlaps this one, but is not redundant. It was active when it was copied, so the records
			// after it are lost.
			p.cut = &cut{i, s.size, s.end, ReasonUnreachable}
			return p
		}
		if s.unconfirmed && nextBase < 0 {
			p.doubt = fmt.Sprintf("nothing confirms the base offset of the last batch in %s", FileName(s.base, logSuffix))
		}
		i = next
	}
	return p
}

// isWithin reports whether the segment has records, and none at or after end.
func (f finding) isWithin(end model.Offset) bool {
	return f.size > 0 && f.base < end && f.end >= 0 && f.end <= end && len(f.holes) == 0
}

func (f finding) facts(nextBase model.Offset) gaps.Segment {
	return gaps.Segment{Base: f.base, End: f.end, Next: nextBase, Size: f.size, IsRecovered: true}
}

// holesBefore returns the segment's holes, including a gap before the next segment that a power failure may have left. Any
// other loss there is left to the scrubber, because it must not end the log.
func (f finding) holesBefore(nextBase model.Offset, log *gaps.Log) []hole {
	holes := slices.Clone(f.holes)
	if n := len(holes); n > 0 && holes[n-1].To < 0 {
		holes[n-1].To = nextBase
	} else if f.end >= 0 && log.After(f.facts(nextBase)).Reason == gaps.Unsynced {
		holes = append(holes, hole{DamagedRange: DamagedRange{f.base, f.end, nextBase, f.size, f.size, errMissing}, torn: true})
	}
	return holes
}

// decide adds the handling of a hole in the i-th segment to the plan: fill it from the journal, keep it for a repair, or
// end the log there. It reports whether the log continues after the hole.
func (p *plan) decide(e evidence, i int, h hole) (continues bool) {
	atEnd := h.End == e.segments[i].size
	batches, reach := e.journal.between(h.From, h.To)
	journalFits := reach == h.To && (atEnd || int64(len(batches)) == h.End-h.Position)
	isDamage := reach < e.durable || !h.torn
	switch {
	case journalFits && e.confirmsJournal(i, h):
		p.fills = append(p.fills, fill{i, h.Position, batches, atEnd})
		return true
	case h.To >= 0 && isDamage:
		p.holes = append(p.holes, h.DamagedRange)
		return true
	}
	// End the log at the hole. A power failure loses unsynced sectors in any order, so intact batches may follow the
	// hole. If a power failure made this hole, none of them was acknowledged, unless the journal has it too. They are
	// still set aside, because damage to acknowledged records can look the same.
	p.cut = &cut{i, h.Position, h.From, ReasonUnreachable}
	switch {
	case !h.torn:
		p.doubt = fmt.Sprintf("%s was damaged at its end, from offset %d", h.File(), h.From)
	case atEnd && !h.hidesBatch && !slices.ContainsFunc(e.segments[i+1:], func(f finding) bool { return f.size > 0 }):
		p.cut.reason = ReasonTorn
	}
	return false
}

// confirmsJournal reports whether the journal's batches for a hole in the i-th segment are those that the log had there.
// The journal may instead hold batches that a truncation removed. The test is whether the journal reaches the leader
// epoch of the first intact batch after the hole. If so, the journal and the segment are both prefixes of that leader's
// log, so they agree.
func (e evidence) confirmsJournal(i int, h hole) bool {
	if h.End < e.segments[i].size {
		return e.journal.leadsTo(h.From, h.To, h.nextEpoch)
	}
	later := e.segments[i+1:]
	next := slices.IndexFunc(later, func(f finding) bool { return f.end > f.base })
	return next >= 0 && e.journal.leadsTo(h.From, h.To, later[next].firstEpoch)
}

// leadsTo reports whether the journal has an unbroken sequence of batches that begins at offset `from` and includes a
// batch of the given leader epoch that ends at or after `to`.
func (c journalChain) leadsTo(from, to model.Offset, epoch model.Epoch) bool {
	last := model.NoEpoch
	i, _ := slices.BinarySearchFunc(c, from, func(t JournalEntry, o model.Offset) int { return cmp.Compare(t.From, o) })
	for _, t := range c[i:] {
		epochsDiffer := t.Epoch != last && t.Epoch != model.NoEpoch && last != model.NoEpoch
		if t.From != from || epochsDiffer {
			break
		}
		b := record.Batch(t.Batches)
		if from, last = b.End(), b.LeaderEpoch(); from >= to && last == epoch {
			return true
		}
	}
	return false
}
