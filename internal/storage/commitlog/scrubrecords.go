package commitlog

import "slices"

// scrubRecords stores the segment records that another cleaner has not: Kafka's, an earlier release's or the leader's.
// Without them, [Log.missingTail] would take a segment that is lost later for a gap that compaction left.
type scrubRecords struct {
	log      *Log
	verified []verifiedSegment
	// needed counts the verified segments up to the last one after which a gap would pass for compaction.
	needed int
}

type verifiedSegment struct {
	segment    *segment
	record     segmentRecord
	generation int64
}

// add notes a segment in which a scrub has found no damage.
func (r *scrubRecords) add(x *segmentScrub) {
	l, base := r.log, x.segment.base
	if _, _, isRecorded := l.state.Load().segment(base, x.size); isRecorded || !x.sealed {
		return
	}
	record := segmentRecord{Base: base, Size: x.size, Next: x.end, OffsetSum: x.summary.offsetSum, Assumed: true}
	r.verified = append(r.verified, verifiedSegment{x.segment, record, x.generation})
	// Every segment of a mirrored log may have its source's gaps, and there may be too many to record.
	if x.summary.end < x.end || base < l.cleanedAtOpen || x.summary.compacted && !l.mirrored {
		r.needed = len(r.verified)
	}
}

// store must follow a scrub that has reached the end of the log, because a gap after the last record counts as a loss. For
// the same reason it stores nothing if a segment has changed since its scrub.
func (r *scrubRecords) store() error {
	l, verified := r.log, r.verified[:r.needed]
	if len(verified) == 0 {
		return nil
	}
	// A power failure must not shorten a recorded segment, or make it the active one again.
	if err := l.Sync(); err != nil {
		return err
	}
	l.removal.Lock()
	defer l.removal.Unlock()
	l.mu.Lock()
	hasChanged := l.mu.err != nil || slices.ContainsFunc(verified, func(v verifiedSegment) bool { return v.segment.gone || v.generation != l.mu.generation })
	l.mu.Unlock()
	if hasChanged {
		return nil
	}
	if err := l.fs.SyncDir(l.dir); err != nil {
		return err
	}
	return l.updateState(func(s *state) {
		for _, v := range verified {
			if _, _, isRecorded := s.segment(v.record.Base, v.record.Size); !isRecorded { // The cleaner may have been faster.
				s.Segments = append(s.Segments, v.record)
			}
		}
	})
}

// dropRefutedRecords forgets what scrubs have assumed if a segment was put back into one of their gaps, where it would pass
// for one that compaction has replaced. The next scrub records the log again.
func (s *state) dropRefutedRecords(segments []*segment) {
	isRefuted := func(r segmentRecord) bool {
		base := segments[segmentIndex(segments, r.Next-1)].base
		return r.Assumed && base > r.Base && base < r.Next
	}
	if len(segments) > 0 && slices.ContainsFunc(s.Segments, isRefuted) {
		s.Segments = slices.DeleteFunc(s.Segments, func(r segmentRecord) bool { return r.Assumed })
	}
}
