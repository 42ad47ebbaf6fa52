package catalog

import (
	"math"
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// Reason says why objects may be deleted. Each one is a recorded fact, and none is the absence of one.
type Reason string

// The reasons for a deletion.
const (
	// Retention means that the records exceed the topic's retention.
	Retention Reason = "retention"
	// StartRecorded means that the records are below a log start offset that DeleteRecords or an earlier leader has recorded.
	StartRecorded Reason = "DeleteRecords or an earlier leader raised the log start offset"
	// TopicDeleted means that the cluster metadata has the deletion of the topic's storage id.
	TopicDeleted Reason = "the topic was deleted or its tiering disabled"
	// UncleanElection means that an election in the cluster metadata dropped the records, and their time aside is over.
	UncleanElection Reason = "an unclean leader election dropped the records"
	// Replaced means that other objects hold everything that the deleted ones do.
	Replaced Reason = "other objects replace them"
)

// Deletion names objects to delete, and why.
type Deletion struct {
	Reason Reason
	Catalog
}

// Leader is the leader that wants to delete objects. It may have been replaced without knowing it, so it never deletes
// what a later epoch wrote.
type Leader struct {
	Epoch model.Epoch
	// History ends at the leader's log end offset, and starts at a log start offset that is durable and has a marker.
	History History
	// FullISR is set if every replica is in the ISR. Otherwise an unclean election may bring another lineage back.
	FullISR bool
	// UncleanEpoch is the leader epoch of the latest unclean election, or 0.
	UncleanEpoch model.Epoch
	// KeepSince is the earliest [AsideMarker.Time] that still protects a segment.
	KeepSince int64
}

// asideSince returns when each marked segment was last set aside.
func (c Catalog) asideSince() map[Segment]int64 {
	since := map[Segment]int64{}
	for _, m := range c.Aside {
		since[m.Segment] = max(since[m.Segment], m.Time)
	}
	return since
}

// sharedEnd returns the offset up to which a segment may hold the records of h.
func (c Catalog) sharedEnd(s Segment, h History) model.Offset {
	if end, known := c.validEnd(s, h); known {
		return end
	}
	return min(s.End, h.End, h.startAfter(s.LastEpoch)) // No record of a later epoch can be in the segment.
}

// isDiverged reports whether a segment has records above the log start offset that are not in the log.
func (c Catalog) isDiverged(s Segment, h History) bool {
	end, known := c.validEnd(s, h) // If the name does not tell, the last record is not in the log.
	return s.End > h.Start && (!known || end < s.End)
}

// Diverged returns the segments that must be set aside: those with records that the leader's log lacks, and no marker.
// Only committed records are uploaded, so producers may have had them acknowledged.
func (c Catalog) Diverged(l Leader, incomplete []Segment) (list []Segment) {
	since := c.asideSince()
	for _, s := range slices.Concat(c.Segments, incomplete) {
		if _, isMarked := since[s]; !isMarked && s.Writer <= l.Epoch && c.isDiverged(s, l.History) {
			list = append(list, s)
		}
	}
	return list
}

// Expired returns the segments below the log start offset that are not set aside, and the start markers that a later one
// has superseded.
func (c Catalog) Expired(l Leader) (expired Catalog) {
	since := c.asideSince()
	for _, s := range c.Segments {
		if at, isMarked := since[s]; s.Writer <= l.Epoch && s.End <= l.History.Start && (!isMarked || at < l.KeepSince) {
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

// Sweep is the result of [Catalog.Sweep].
type Sweep struct {
	// Deletions must be carried out in order.
	Deletions []Deletion
	// Waiting is set if more can be deleted once the ISR is full or more is uploaded.
	Waiting bool
	// OldestAside is the lowest [AsideMarker.Time] that protects a segment, or math.MaxInt64.
	OldestAside int64
}

// Sweep finds the objects that no log can need. c must list all complete segments, and incomplete the segments that lack
// their manifest or their batches.
//
// An incomplete segment may still be completed, by a write that lands late or by a former leader, and a damaged one may
// be restored. Either is therefore deleted only if intact segments hold all of its records that the leader has.
func (c Catalog) Sweep(l Leader, incomplete []Segment) Sweep {
	h, since, result := l.History, c.asideSince(), Sweep{OldestAside: math.MaxInt64}
	intact := c
	intact.Segments = slices.DeleteFunc(slices.Clone(c.Segments), func(s Segment) bool { _, ok := c.Damaged[s]; return ok })
	chain, doomed, needsMarker := intact.Chain(h), map[Reason][]Segment{}, map[Segment]bool{}
	for i, s := range slices.Concat(c.Segments, incomplete) {
		_, isDamaged := c.Damaged[s]
		_, isResolved := c.validEnd(s, h)
		isIntact := i < len(c.Segments) && !isDamaged
		from, end := max(s.Base, h.Start), c.sharedEnd(s, h)
		at, isMarked := since[s]
		isDiverged := c.isDiverged(s, h)
		var reason Reason
		switch {
		case s.Writer > l.Epoch:
		case isMarked && at >= l.KeepSince && (isDiverged || s.End <= h.Start):
			result.OldestAside = min(result.OldestAside, at)
		case s.End <= h.Start:
			reason = StartRecorded
		case isIntact && (end > from || !isResolved): // The log needs it.
		case chain.CoveredFrom(from) < end:
			result.Waiting = true
		case !isDiverged:
			reason = Replaced
		case !isMarked || l.UncleanEpoch <= s.Writer: // No election explains it, so it stays until the log start offset passes it.
		case !l.FullISR:
			result.Waiting = true
		default:
			reason = UncleanElection
		}
		doomed[reason] = append(doomed[reason], s)
		needsMarker[s] = reason == "" && (isDiverged || s.End <= h.Start)
	}
	for _, reason := range []Reason{StartRecorded, Replaced, UncleanElection} {
		if len(doomed[reason]) > 0 {
			result.Deletions = append(result.Deletions, Deletion{reason, Catalog{Segments: doomed[reason]}})
		}
	}
	// If another election has brought a lineage back, its markers must go, or they would shorten a later time aside.
	obsolete := slices.DeleteFunc(slices.Clone(c.Aside), func(m AsideMarker) bool { return m.Writer > l.Epoch || needsMarker[m.Segment] })
	if len(obsolete) > 0 {
		result.Deletions = append(result.Deletions, Deletion{Replaced, Catalog{Aside: obsolete}})
	}
	return result
}
