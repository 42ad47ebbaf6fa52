package commitlog

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// maxBatchSpan is the assumed maximum distance, in offsets, from the log start offset back to the base offset of the
// batch that holds it.
const maxBatchSpan = 1 << 20

// lostPrefix describes the records that are missing before a log's first segment.
type lostPrefix struct {
	// start is the recorded log start offset, and first is the base offset of the first segment.
	start, first model.Offset
	// uploaded is the end of the records in remote storage, or 0 if there are none.
	uploaded model.Offset
}

// findLostPrefix reports whether segments are missing at the start of the log: the first segment begins above every
// recorded log start offset. It changes nothing. retired is set if retention was deleting those segments; see
// hasDeletedSegments.
func (o *opener) findLostPrefix(retired bool) (p lostPrefix, lost bool, err error) {
	if len(o.mu.segments) == 0 {
		return p, false, nil
	}
	stored := o.state.Load()
	p = lostPrefix{start: max(o.storedStart, stored.Start), first: o.mu.segments[0].base}
	if r := stored.Remote; r != nil {
		// In a tiered log, no segment is lost if it was uploaded (and then evicted) or lies below the log start offset.
		p.start = max(p.start, r.Start, r.End)
		if r.Start < r.End {
			p.uploaded = r.End
		}
		return p, p.first > p.start, nil
	}
	if p.first <= p.start || retired {
		return p, false, nil
	}
	if o.given.WrittenByKafka {
		start, err := o.startOfEpochFile()
		if err != nil {
			return p, false, err
		}
		// The first epoch begins with the first batch that was fetched, which may follow a gap. If segments are lost
		// anyway, the repair then finds the log start offset.
		if mayHaveGaps := o.given.Mirrored || len(stored.Segments) > 0; start >= p.first || !mayHaveGaps {
			p.start = max(p.start, start)
		}
	}
	return p, p.first > p.start, nil
}

// startOfEpochFile returns the offset at which the leader epoch checkpoint begins, or 0 if that is unknown. Kafka leaves
// a log out of log-start-offset-checkpoint if it starts with its first segment. It does, however, remove the epochs of
// deleted records whenever the log start offset rises, and all of them when it empties a log.
func (o *opener) startOfEpochFile() (model.Offset, error) {
	b, err := vfs.ReadFile(o.fs, o.epochFile(), maxEpochFile)
	if unlessMissing(err) != nil {
		return 0, err
	}
	epochs, err := ParseEpochs(b)
	switch {
	case err == nil && len(epochs) > 0:
		return epochs[0].Start, nil
	case err == nil && o.mu.segments[0].size == 0:
		return o.mu.segments[0].base, nil
	}
	return 0, nil
}

// handleLostFirstSegments keeps the log start offset from rising without a recorded reason. If missing segments were
// treated as the result of retention, this replica's followers would delete the same records, and a tiered log would
// delete its remote records. Instead, an empty placeholder segment replaces them. It counts as damaged until a repair
// fills it or finds that the other replicas have deleted those records too.
//
// The only replica of a log that is not tiered has nothing to repair from and nothing else to harm, so it reports the
// loss and continues.
func (o *opener) handleLostFirstSegments(retired bool) error {
	p, lost, err := o.findLostPrefix(retired)
	if err != nil || !lost {
		return err
	}
	if !o.given.Replicated && !o.given.KeepStart && o.state.Load().Remote == nil {
		o.event(Event{Kind: EventStartRaised, Segment: p.first, Offset: p.start, End: p.first})
		return nil
	}
	o.storedStart = p.start
	// Choose the placeholder's base offset. The log start offset may lie inside a batch, where no segment can begin, so
	// the placeholder begins up to maxBatchSpan earlier. It must not begin below the end of the uploaded records,
	// because a later Open takes its base offset as the local log start offset.
	base := max(p.uploaded, p.start-maxBatchSpan)
	// Store the placeholder's segment record before its file exists. Without the record, the next Open could take the
	// empty segment for one that compaction emptied.
	err = o.updateState(func(s *state) {
		s.Segments = slices.DeleteFunc(s.Segments, func(r segmentRecord) bool { return r.Base < p.first })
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
	// Compaction also renames segments to .deleted. If a segment record lies below the first segment, these files are
	// from a compaction whose result is missing.
	if len(ls.logs) == 0 || stored.hasRecordBelow(ls.logs[0]) {
		return false
	}
	for _, name := range ls.stale { // The names are sorted, so the result comes from the last segment that still has any file.
		if base, _, _ := ParseFileName(name); base < ls.logs[0] {
			_, deleted = slices.BinarySearch(ls.stale, FileName(base, logSuffix)+deletedSuffix)
		}
	}
	return deleted
}
