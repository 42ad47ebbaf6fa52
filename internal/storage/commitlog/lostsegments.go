package commitlog

import (
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/model"
)

// maxBatchSpan is the assumed maximum distance, in offsets, from the log start offset back to the base offset of the
// batch that holds it.
const maxBatchSpan = 1 << 20

// handleLostFirstSegments handles a log whose first segment begins above the stored log start offset. If that were
// treated as the result of retention, this replica's followers would delete the same records. Instead, an empty
// placeholder segment replaces the missing segments. It counts as damaged until a repair fills it or finds that the
// other replicas have deleted those records too. retired is the result of hasDeletedSegments.
//
// uploaded is the end of the records in remote storage, or 0. The placeholder begins no lower, because a later Open with
// the same recovery point takes its base offset for the local log start offset.
func (l *Log) handleLostFirstSegments(retired bool, uploaded model.Offset) error {
	if !l.opts.Replicated || len(l.mu.segments) == 0 {
		return nil
	}
	first := l.mu.segments[0].base
	if first <= l.storedStart || l.opts.WrittenByKafka && first > l.recoveryPoint.Segment || retired {
		return nil
	}
	base := max(uploaded, l.storedStart-maxBatchSpan)
	err := l.updateCompactionState(func(c *compactionState) {
		c.segments = slices.DeleteFunc(c.segments, func(r segmentRecord) bool { return r.base < first })
		c.segments = append(c.segments, segmentRecord{base: base, next: base})
	})
	if err != nil {
		return err
	}
	s, err := l.createSegment(base)
	if err != nil {
		return err
	}
	l.mu.segments = slices.Insert(l.mu.segments, 0, s)
	return l.fs.SyncDir(l.dir)
}

// isPlaceholder reports whether a segment is the placeholder for lost segments. A repair will fill the gap after a
// placeholder, so recovery keeps the segments that follow.
func (l *Log) isPlaceholder(s *segment) bool {
	if s != l.mu.segments[0] || s.size > 0 {
		return false
	}
	state, err := l.loadCompactionState()
	if err != nil {
		return false
	}
	r, ok := state.find(s.base, 0)
	return ok && r.next == s.base
}

// hasDeletedSegments reports whether retention was deleting segments when the log was last open.
func (ls *dirListing) hasDeletedSegments() bool {
	return len(ls.logs) > 0 && slices.ContainsFunc(ls.stale, func(name string) bool {
		base, _, _ := ParseFileName(name)
		return base < ls.logs[0] && strings.HasSuffix(name, logSuffix+deletedSuffix)
	})
}
