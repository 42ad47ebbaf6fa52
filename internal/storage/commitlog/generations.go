package commitlog

import (
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// After a truncation below a stored recovery point, that recovery point would wrongly cover newly appended data.
// Each truncation therefore begins a new generation, and is recorded in the state before it happens. Recovery
// points of earlier generations are valid only up to the truncation.

// truncation is the record of one truncation.
type truncation struct {
	Generation int64
	// Offset is the log end offset after the truncation, and Segment is the base offset of the segment that
	// contains it.
	Offset, Segment model.Offset
	// Restart is set if the log was emptied and restarted at Offset. Pending is set while the restart may be incomplete.
	// The next startup then completes it, because a partial restart would leave a log without its first segments.
	Restart, Pending bool `json:",omitzero"`
}

// maxTruncations limits the truncations in the state. Beyond it the two oldest are merged, which can only make recovery
// read more.
const maxTruncations = 64

// addTruncation appends a truncation and drops the earlier ones that it supersedes.
func addTruncation(list []truncation, t truncation) []truncation {
	out := make([]truncation, 0, len(list)+1)
	for _, old := range list {
		stillMatters := old.Restart || old.Offset < t.Offset || old.Segment < t.Segment
		if !t.Restart && stillMatters {
			out = append(out, old)
		}
	}
	out = append(out, t)
	if len(out) > maxTruncations {
		second := out[1]
		out = append(out[:1], out[2:]...)
		out[0].Generation = second.Generation
		out[0].Offset = min(out[0].Offset, second.Offset)
		out[0].Segment = min(out[0].Segment, second.Segment)
	}
	return out
}

// recordTruncation durably records a truncation that is about to happen, and drops what the state says about the
// removed records. aborted are the entries that remain in the transaction index of t.Segment.
func (l *Log) recordTruncation(t truncation, aborted []AbortedTxn) error {
	l.mu.Lock()
	t.Generation = l.mu.generation + 1
	l.mu.Unlock()
	return l.updateState(func(s *state) {
		// Drop the truncations from before Open. The caller has stored a later recovery point, and will never pass an older one.
		s.Truncations = slices.DeleteFunc(s.Truncations, func(t truncation) bool { return t.Generation <= l.generationAtOpen })
		s.Truncations = addTruncation(s.Truncations, t)
		if t.Restart {
			s.Start, s.TxnsEnd, s.TxnSums = 0, 0, nil
			s.NoteRestart()
			return
		}
		s.Start = min(s.Start, t.Offset)
		s.NoteTruncation(t.Offset, t.Segment)
		if t.Offset < s.TxnsEnd {
			s.TxnsEnd, s.TxnSums = t.Offset, slices.DeleteFunc(s.TxnSums, func(x txnSum) bool { return x.Base > t.Segment })
			s.setTxnSum(t.Segment, aborted)
		}
	})
}

// finishFullTruncation records that the last truncation, which emptied the log, is complete.
func (l *Log) finishFullTruncation() error {
	return l.updateState(func(s *state) { s.Truncations[len(s.Truncations)-1].Pending = false })
}

// trust is the part of a stored recovery point that is still valid after later truncations.
type trust struct {
	point RecoveryPoint
	// start is the stored log start offset. durable is an offset below which all records were once in synced files.
	start, durable model.Offset
	generation     int64
	// restart is set if a crash interrupted a full truncation. Open must finish it, which leaves an empty log at start.
	restart bool
}

// trustOf applies the truncations in a state to the caller's recovery point.
func trustOf(o Options, s *state) trust {
	r := trust{point: o.RecoveryPoint, start: o.RecoveryPoint.Start, durable: o.RecoveryPoint.Offset, generation: o.RecoveryPoint.Generation}
	if o.RecoveryPoint.IsZero() {
		r.start, r.durable = o.Start, o.KafkaRecoveryPoint
	}
	for _, t := range s.Truncations {
		if t.Generation <= o.RecoveryPoint.Generation {
			continue
		}
		r.generation, r.restart = t.Generation, t.Pending
		if o.RecoveryPoint.IsZero() && o.Clean && !t.Pending {
			continue // The clean shutdown wrote its checkpoints after this truncation, so they already reflect it.
		}
		r.point, r.start, r.durable = r.point.afterTruncation(t), min(r.start, t.Offset), min(r.durable, t.Offset)
		if t.Restart {
			r.start = t.Offset
		}
	}
	return r
}

// afterTruncation returns the recovery point that remains valid after a truncation.
func (m RecoveryPoint) afterTruncation(t truncation) RecoveryPoint {
	switch {
	case t.Restart:
		// All data that the recovery point covered is gone.
		m = RecoveryPoint{Producers: true}
	case t.Offset < m.Offset || t.Segment < m.Segment:
		// Everything below the truncation was durable, but the number of remaining index entries is unknown. The
		// truncated segment is active again, so recover all of it.
		m = RecoveryPoint{Offset: t.Segment, Segment: t.Segment, Producers: true}
	}
	m.Generation = t.Generation
	return m
}
