package copystate

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// needed returns the first offset that the mirror must not miss.
func (s *State) needed() model.Offset { return cmp.Or(s.End, s.initialEnd) }

func (s *State) failDeleted(why string) {
	s.Fail(fmt.Sprintf("the source deleted the offsets %d to %d before they were mirrored, %s", s.needed(), s.SourceStart-1, why))
}

const keepsRecords = "and the topic has its own retention here"

// skipDeleted handles a source whose log start offset is past the local log end offset. It skips the deleted offsets,
// and returns the batches to append. The local records are deleted afterwards, when the log start offset follows the
// source's. Their open transactions are aborted, because the markers may be among the skipped offsets.
func (s *State) skipDeleted(now time.Time, rules Rules, r Response, batches []byte) []byte {
	from, next, open := s.needed(), r.End, rules.Open
	if first, _, err := record.Next(batches); err == nil {
		next = first.BaseOffset()
	} else if r.End > r.Start { // The response had no room for this partition.
		return nil
	}
	if next == s.End { // The source's log start offset lies inside the next batch, so no batch and no marker is skipped.
		open = nil
	}
	switch {
	case !rules.FollowsStart:
		s.failDeleted(keepsRecords)
		return nil
	case next < s.End:
		s.failDiverged(next)
		return nil
	case model.Offset(len(open)) > next-s.End:
		s.failDeleted(fmt.Sprintf("which are too few for the markers of %d open transactions: resume when it has deleted more", len(open)))
		return nil
	case s.End == 0:
		batches = s.beginFirstCopy(r, batches)
	default:
		var filler []byte
		for i := range open {
			filler = append(filler, abortMarker(&open[i], next-model.Offset(len(open)-i), now)...)
		}
		if batches = append(filler, batches...); len(batches) == 0 {
			batches = placeholder(next - 1)
		}
		s.Checked, s.Unverified, s.suspectSince, rules.Orphaned = true, !rules.SameTopic, time.Time{}, nil
		batches = s.newBatches(now, rules, batches)
	}
	if end := min(next, s.SourceStart); s.Checked && end > from {
		s.Skipped = s.Skipped.With(from, end)
	}
	return batches
}

func abortMarker(p *producerstate.Producer, at model.Offset, now time.Time) record.Batch {
	b := p.AbortMarker(now.UnixMilli())
	b.SetBaseOffset(at)
	return b
}

// IsOverdue reports whether the mirror of a compacted topic has been behind for longer than delete.retention.ms. The
// source may then have removed tombstones and markers that the local log lacks.
func (s *State) IsOverdue(now time.Time, rules Rules) bool {
	return rules.Compacted && s.End > 0 && now.Sub(s.CurrentAt) > rules.DeleteRetention
}

// crossGaps handles new batches with offset gaps when the mirror is overdue (see IsOverdue), so that the gaps may hide
// removed tombstones or markers. It returns the batches to append, or nil if the partition must wait or fail.
func (s *State) crossGaps(now time.Time, rules Rules, batches []byte) []byte {
	s.CaughtUp = false
	switch {
	case !rules.CompactedHere:
		s.Fail(fmt.Sprintf("the mirror was behind for longer than delete.retention.ms, and the source has compacted the log past "+
			"offset %d: tombstones may be missing, and the topic is not compacted here", s.End))
		return nil
	case !rules.WillReconcile:
		s.MissesTombstones = true
		s.Retry("the mirror was behind for longer than delete.retention.ms, and continues once the controller has noted that " +
			"tombstones may be missing, which needs this release on all nodes")
		return nil
	case len(rules.Orphaned) == 0:
		return batches
	}
	return s.abortOrphans(now, rules, batches)
}

// abortOrphans returns the batches with an abort marker added for each transaction in [Rules.Orphaned]. It puts the
// markers into the offset gaps between batches. If the source has removed a transaction's marker, that has left such a
// gap.
func (s *State) abortOrphans(now time.Time, rules Rules, batches []byte) (out []byte) {
	end, orphans, isGuess := s.End, slices.Clone(rules.Orphaned), false
	abort := func(p *producerstate.Producer, at model.Offset) record.Batch {
		// If the source's retention has deleted the transaction's records, they may have been committed. An abort marker
		// would hide them in a topic that keeps them under its own retention.
		isGuess = isGuess || p.TxnFirst < s.SourceStart && !rules.FollowsStart
		return abortMarker(p, at, now)
	}
	for b := range mirror.Batches(batches) {
		for ; len(orphans) > 0 && end < b.BaseOffset(); end, orphans = end+1, orphans[1:] {
			out = append(out, abort(&orphans[0], end)...)
		}
		if i := slices.IndexFunc(orphans, func(p producerstate.Producer) bool { return p.ID == b.ProducerID() }); i >= 0 {
			if b.IsControl() && b.Count() == 0 { // Compaction has kept only the marker's header.
				b = abort(&orphans[i], b.BaseOffset())
			}
			orphans = slices.Delete(orphans, i, i+1)
		}
		out, end = append(out, b...), b.End()
	}
	if isGuess {
		s.Fail("the source has deleted the records of a transaction that is open here, and may have removed its marker, " + keepsRecords)
		return nil
	}
	return out
}
