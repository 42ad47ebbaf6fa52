package commitlog

import (
	"cmp"
	"io"
	"math"
	"slices"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// recover surveys the log and applies the plan for what it found. durable is [evidence.durable].
func (l *Log) recover(ls dirListing, durable model.Offset, journal journalChain) error {
	for {
		v, err := l.survey(ls, durable, journal)
		if err != nil {
			return err
		}
		p := planRecovery(v.evidence)
		// The doubt is stored first, because the plan may remove its cause.
		if err := l.updateState(func(s *state) { s.Doubt = cmp.Or(s.Doubt, p.doubt) }); err != nil {
			return err
		}
		if err := l.applyPlan(p); err != nil {
			return err
		}
		// Unless the plan only removed a torn tail, the survey's indexes and leader epochs no longer fit the files.
		if len(p.fills)+len(p.redundant) == 0 && (p.cut == nil || p.cut.reason == ReasonTorn) {
			return l.adoptSurvey(v, p.holes)
		}
		if len(p.fills) > 0 {
			journal = nil // If a fill did not take effect, the hole must not be filled forever.
		}
	}
}

// applyPlan changes the files. Removals are durable before any append, so that removed data cannot reappear after new
// records.
func (l *Log) applyPlan(p plan) error {
	segments := l.mu.segments
	for _, f := range p.fills {
		if err := l.fillHole(segments[f.segment], f); err != nil {
			return err
		}
	}
	var dropped []*segment
	for _, i := range p.redundant {
		dropped = append(dropped, segments[i])
		if err := l.release(EventDropped, ReasonSuperseded, removal{segments[i], 0, segments[i].base, model.NoOffset}); err != nil {
			return err
		}
	}
	l.mu.end = model.NoOffset // It is not known yet.
	if c := p.cut; c != nil {
		for _, part := range l.removalsFrom(c.segment, c.position, c.offset) {
			kind := EventTornTail
			if part.segment != segments[c.segment] {
				kind = EventDropped
			}
			if err := l.release(kind, c.reason, part); err != nil {
				return err
			}
		}
		dropped = append(dropped, segments[c.segment+1:]...)
	}
	l.mu.segments = slices.DeleteFunc(slices.Clone(segments), func(s *segment) bool { return slices.Contains(dropped, s) })
	for _, s := range slices.Backward(dropped) {
		s.closeLocked()
		if err := l.removeFiles(s.base); err != nil {
			return err
		}
	}
	if len(dropped) > 0 {
		if err := l.fs.SyncDir(l.dir); err != nil {
			return err
		}
	}
	if c := p.cut; c != nil && c.position < segments[c.segment].size {
		return l.fillHole(segments[c.segment], fill{position: c.position, atEnd: true})
	}
	return nil
}

func (l *Log) fillHole(s *segment, f fill) error {
	h, err := l.openFile(s)
	if err != nil {
		return err
	}
	defer s.closeLocked()
	defer h.release()
	if len(f.batches) > 0 {
		if _, err := h.WriteAt(f.batches, f.position); err != nil {
			return err
		}
		l.event(Event{Kind: EventRestored, Segment: s.base, Offset: record.Batch(f.batches).BaseOffset(), Bytes: int64(len(f.batches))})
	}
	if !f.atEnd {
		return nil
	}
	s.size = f.position + int64(len(f.batches))
	return l.truncateFile(h, s.size)
}

// adoptSurvey makes the log ready for use, once the files are as the survey found them.
func (l *Log) adoptSurvey(v *survey, holes []DamagedRange) error {
	if len(l.mu.segments) == 0 {
		return l.startEmpty(v.listing)
	}
	if err := l.findEnd(v); err != nil {
		return err
	}
	for i, s := range l.mu.segments {
		if err := l.adoptSegment(v, i, holes); err != nil {
			return err
		}
		s.closeLocked() // The log is not shared yet, so no lock is needed.
	}
	if err := l.recordLostRecoveryPoint(); err != nil {
		return err
	}
	if l.mu.start > l.mu.end { // All records that survived were deleted.
		return l.restart(l.mu.start, ReasonRequest)
	}
	if err := l.removeRecoveredSnapshots(v.listing); err != nil {
		return err
	}
	l.mu.unconfirmed = v.unconfirmed
	return l.adoptEpochs(&v.epochs)
}

func (l *Log) startEmpty(ls dirListing) error {
	start := l.storedStart
	s, err := l.createSegment(start)
	if err != nil {
		return err
	}
	l.mu.segments, l.activeReady = []*segment{s}, true
	l.mu.start, l.mu.end, l.mu.synced = start, start, start
	if err := l.recordLostRecoveryPoint(); err != nil {
		return err
	}
	return l.removeRecoveredSnapshots(ls)
}

// findEnd sets the log's offsets.
func (l *Log) findEnd(v *survey) (err error) {
	last, first := l.active(), l.mu.segments[0]
	end := v.evidence.segments[len(l.mu.segments)-1].end
	if end < 0 {
		if end, err = l.readEnd(last); err != nil {
			return err
		}
	}
	l.mu.start, l.mu.end, l.mu.synced, l.trustedEnd = max(l.storedStart, first.base), end, end, end
	read := int64(0)
	for i, s := range slices.Backward(l.mu.segments) {
		if from := v.from[i]; from >= 0 && s.size > from {
			read += s.size - from
			if l.trustedEnd = s.base; from > 0 {
				l.trustedEnd = l.recoveryPoint.Offset
			}
		}
	}
	if read > 0 {
		l.mu.synced = min(end, max(l.recoveryPoint.Offset, first.base))
		l.event(Event{Kind: EventRecovered, Segment: last.base, Offset: end, Bytes: read})
	}
	if l.recoveryPoint.IsZero() || last.base != l.recoveryPoint.Segment || last.hasTxns {
		l.mu.dirChanges++ // The directory entry of a file created after the recovery point may not be durable.
	}
	return nil
}

// readEnd finds the end of a trusted segment from its last index entry.
func (l *Log) readEnd(s *segment) (end model.Offset, err error) {
	if s.size == 0 {
		return s.base, nil
	}
	_, end, err = l.intactEndBelow(s, math.MaxInt64)
	return end, err
}

// adoptSegment writes the indexes of the i-th segment, and marks its damage.
func (l *Log) adoptSegment(v *survey, i int, holes []DamagedRange) error {
	s, from, sealed := l.mu.segments[i], v.from[i], i+1 < len(l.mu.segments)
	for _, h := range holes {
		if h.Segment == s.base {
			s.health.damage = append(s.health.damage, h)
			l.markSuspect(s, h.Err)
		}
	}
	if _, recordedSize, _ := l.state.Load().segment(s.base, s.size); sealed && recordedSize >= 0 && s.size > recordedSize {
		s.health.damage = []DamagedRange{{s.base, s.base, l.mu.segments[i+1].base, 0, s.size, errOffsetSum}}
		l.markSuspect(s, errOffsetSum)
	}
	switch {
	case from >= 0:
		if err := l.rewrite(s, from); err != nil {
			return err
		}
		s.indexMaxTime() // As in Kafka. A sealed segment needs this entry, and it is harmless for the active one.
	case s.base == l.recoveryPoint.Segment && !l.recoveryPoint.IsZero():
	case v.listing.indexed(s):
		return nil
	default:
		return l.rebuildIndexes(s) // As Kafka does, because reads would be slow without them.
	}
	if err := l.recoverTxns(s, l.trustedEnd); err != nil { // The caller restores the later entries by replaying the batches.
		return err
	}
	if sealed || from >= 0 && s.size > 0 {
		return l.flushIndexes(s)
	}
	return nil
}

// rewrite overwrites a segment with its own contents from a position on. After a failed sync, the page cache holds
// pages that are marked clean but are not on disk. The survey has read those, and the next sync would skip them.
func (l *Log) rewrite(s *segment, from int64) error {
	if l.opts.WrittenByKafka || from >= s.size {
		return nil // Kafka's directories and copies are read in full, and were not synced by this broker.
	}
	h, err := l.openFile(s)
	if err != nil {
		return err
	}
	defer h.release()
	buf := copyBuffers.Get().(*[]byte)
	defer copyBuffers.Put(buf)
	_, err = io.CopyBuffer(io.NewOffsetWriter(h, from), io.NewSectionReader(h, from, s.size-from), *buf)
	return err
}

// removeRecoveredSnapshots removes the producer snapshots in the recovered range, which may have survived while the
// transaction index did not. The caller then replays the range and finds the aborted transactions again.
func (l *Log) removeRecoveredSnapshots(ls dirListing) error {
	trusted := min(l.trustedEnd, l.mu.end)
	if n := len(ls.snapshots); n == 0 || ls.snapshots[n-1] <= trusted {
		return nil
	}
	if err := l.removeSnapshots(trusted); err != nil {
		return err
	}
	return l.fs.SyncDir(l.dir)
}

// rebuildIndexes rebuilds both indexes of a trusted segment from its batch headers.
func (l *Log) rebuildIndexes(s *segment) error {
	h, err := l.openFile(s)
	if err != nil {
		return err
	}
	defer h.release()
	size := s.size
	sc := newScanner(h, 0, size)
	defer sc.close()
	s.setEmpty()
	for sc.next() {
		s.indexHeader(sc.header, sc.pos, sc.size, l.opts.IndexInterval)
	}
	if err := unlessMalformed(sc.err); err != nil {
		return err
	}
	s.size, s.synced = size, size
	s.indexMaxTime()
	l.event(Event{Kind: EventIndexRebuilt, Segment: s.base})
	return l.flushIndexes(s)
}
