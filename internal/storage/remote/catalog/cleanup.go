package catalog

import (
	"github.com/barnabas-log/barnabas/model"
)

// Leader is the leader that wants to delete objects. It may have been replaced without knowing it, so it never deletes
// what a later epoch wrote.
type Leader struct {
	Epoch model.Epoch
	// History ends at the leader's log end offset, and starts at a log start offset that is durable and has a marker.
	History History
	// FullISR is set if every replica is in the ISR. Otherwise an unclean election may bring another lineage back.
	FullISR bool
}

// Expired returns the segments below the log start offset, and the markers that a later one has superseded.
func (c Catalog) Expired(l Leader) (expired Catalog) {
	for _, s := range c.Segments {
		if s.Writer <= l.Epoch && s.End <= l.History.Start {
			expired.Segments = append(expired.Segments, s)
		}
	}
	for _, m := range c.Starts {
		if m.Writer <= l.Epoch && m.Offset < l.History.Start {
			expired.Starts = append(expired.Starts, m)
		}
	}
	return expired
}

// Abandoned returns the segments that no log can need. c must list only complete segments, and incomplete lists the
// segments that lack their manifest or their batches. waiting is set if more can be deleted once the ISR is full or more
// is uploaded.
//
// An incomplete segment may still be completed, by a write that lands late or by a former leader. A replica would then
// rely on it. It is therefore deleted only if complete segments hold all of its records that the leader has.
func (c Catalog) Abandoned(l Leader, incomplete []Segment) (abandoned []Segment, waiting bool) {
	h := l.History
	decide := func(s Segment, isReplaced bool) {
		end, _ := c.validEnd(s, h)
		switch {
		case s.Writer > l.Epoch:
		case s.End <= h.Start, isReplaced && (end == s.End || l.FullISR):
			abandoned = append(abandoned, s)
		default:
			waiting = true
		}
	}
	for _, s := range c.Segments {
		if end, known := c.validEnd(s, h); known && end <= max(s.Base, h.Start) {
			decide(s, true)
		}
	}
	chain := c.Chain(h)
	for _, s := range incomplete {
		end, known := c.validEnd(s, h)
		if !known {
			end = min(s.End, h.End, h.startAfter(s.LastEpoch)) // No record of a later epoch can be in the segment.
		}
		decide(s, chain.CoveredFrom(max(s.Base, h.Start)) >= end)
	}
	return abandoned, waiting
}
