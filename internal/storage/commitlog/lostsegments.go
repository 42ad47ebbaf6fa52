package commitlog

import (
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// maxBatchSpan is the assumed maximum distance, in offsets, from the log start offset back to the base offset of the
// batch that holds it.
const maxBatchSpan = 1 << 20

// handleLostFirstSegments handles a log whose first segment begins above the stored log start offset. If that were
// treated as the result of retention, this replica's followers would delete the same records. Instead, an empty
// placeholder segment replaces the missing segments. It counts as damaged until a repair fills it or finds that the
// other replicas have deleted those records too. retired is the result of hasDeletedSegments.
func (o *opener) handleLostFirstSegments(retired bool) error {
	if len(o.mu.segments) == 0 {
		return nil
	}
	first, stored := o.mu.segments[0].base, o.state.Load()
	start, deleted, uploaded := max(o.storedStart, stored.Start), retired || !o.given.Replicated, model.Offset(0)
	if r := stored.Remote; r != nil {
		// Missing first segments were evicted if they are uploaded, and deleted if they are below the log start offset. Any
		// others are lost, even without other replicas: taking them for deleted would delete all remote records too.
		start, deleted = max(start, r.Start, r.End), false
		// The placeholder begins no lower than the uploaded records end, because a later Open takes its base offset for the
		// local log start offset. The end of an empty range, however, may lie inside a batch, where no segment can begin.
		if r.Start < r.End {
			uploaded = r.End
		}
	}
	if first <= start || o.given.WrittenByKafka && first > o.recoveryPoint.Segment || deleted {
		return nil
	}
	o.storedStart = start
	base := max(uploaded, o.storedStart-maxBatchSpan)
	err := o.updateState(func(s *state) {
		s.Segments = slices.DeleteFunc(s.Segments, func(r segmentRecord) bool { return r.Base < first })
		s.Segments = append(s.Segments, segmentRecord{Base: base, Next: base})
	})
	if err != nil {
		return err
	}
	s, err := o.createSegment(base)
	if err != nil {
		return err
	}
	o.mu.segments = slices.Insert(o.mu.segments, 0, s)
	return o.fs.SyncDir(o.dir)
}

// hasDeletedSegments reports whether retention was deleting the segments before the first when the log was last open.
func (ls *dirListing) hasDeletedSegments(stored *state) (deleted bool) {
	// Compaction renames segments to .deleted too, and records their replacement.
	if len(ls.logs) == 0 || slices.ContainsFunc(stored.Segments, func(r segmentRecord) bool { return r.Base < ls.logs[0] }) {
		return false
	}
	for _, name := range ls.stale { // The names are sorted, so the last segment of which any file remains decides.
		if base, _, _ := ParseFileName(name); base < ls.logs[0] {
			_, deleted = slices.BinarySearch(ls.stale, FileName(base, logSuffix)+deletedSuffix)
		}
	}
	return deleted
}
