package commitlog

import (
	"github.com/barnabas-log/barnabas/internal/storage/commitlog/gaps"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// VerifyComplete is like [Verify], but also reports what is missing from the directory, by the rules of [Open] and of
// the scrubber. opts are the options that Open would get.
func VerifyComplete(fsys vfs.FS, dir string, opts Options) (*Report, error) {
	r, err := Verify(fsys, dir)
	if err != nil {
		return nil, err
	}
	o := newOpener(readOnlyFS{fsys}, dir, opts)
	ls, err := o.list()
	if err != nil {
		return nil, err
	}
	stored, current, err := o.readState(ls)
	if err != nil {
		r.problem(StateFile, 0, "%w", err)
		return r, nil
	}
	if current.Unverifiable && !stored.Unverifiable {
		r.problem(StateFile, 0, "%s", current.Doubt)
	}
	o.state.Store(current)
	t := trustOf(opts, current)
	if t.restart || ls.swapped {
		return r, nil // Which segments belong to the log is known only once Open has finished the interrupted work.
	}
	o.recoveryPoint, o.given.Clean = t.point, o.given.Clean && o.Doubt() == ""
	if err := o.reportMissing(r, ls, t); err != nil {
		return nil, err
	}
	return r, o.reportLostSnapshot(r, ls)
}

// reportLostSnapshot adds a problem to a report if [Log.ReplayFrom] would lack a producer snapshot after Open. It must
// be called after reportMissing, which loads the list of segments.
func (o *opener) reportLostSnapshot(r *Report, ls dirListing) error {
	remote := o.state.Load().Remote
	if remote == nil || remote.Restarting {
		return nil
	}
	if len(o.mu.segments) == 0 { // Open creates this segment.
		o.mu.segments = append(o.mu.segments, o.newSegment(o.storedStart))
	}
	first := o.mu.segments[0].base
	o.mu.remote, o.mu.start, o.mu.end = &remote.Remote, max(o.mu.start, first, remote.Start), max(r.End, first)
	v := &survey{opener: o, listing: ls}
	for i := range o.mu.segments {
		v.from = append(v.from, v.startOf(i))
	}
	o.findTrustedEnd(v.from)
	_, lost, err := o.findReplayStart(func(snapshot []byte) (err error) {
		if o.given.OpenTxns != nil {
			_, err = o.given.OpenTxns(snapshot)
		}
		return err
	})
	if lost {
		r.problem(FileName(first, snapshotSuffix), 0, "%s", lostSnapshot)
	}
	return err
}

// reportMissing adds the records that are missing before, between and after the segments to a report.
func (o *opener) reportMissing(r *Report, ls dirListing, t trust) error {
	retired := ls.hasDeletedSegments(o.state.Load())
	if err := o.adoptListing(ls); err != nil {
		return err
	}
	o.state.Load().NoteOpened(o.segmentSizes(), o.given.WrittenByKafka)
	o.storedStart, o.mu.start = t.start, max(t.start, o.state.Load().Start)
	if gap, err := o.gapBeforeFirst(retired); err != nil {
		return err
	} else if gap.Verdict == gaps.Lost {
		r.problem(FileName(gap.To, logSuffix), 0, "offsets %d to %d are missing before the first segment", gap.From, gap.To-1)
	}
	// Records below held must exist. Those from held on were never acknowledged, so a power failure may have removed them.
	held := max(t.durable, o.given.HighWatermark)
	report := func(base model.Offset, size int64, from, to model.Offset) {
		r.problem(FileName(base, logSuffix), size, "offsets %d to %d are missing", from, to-1)
	}
	// checkRecovered checks a gap that Open would try to fill from the journal. It reports the records that the journal
	// lacks, if they begin below held.
	checkRecovered := func(base model.Offset, size int64, from, to model.Offset) {
		if from >= min(to, held) {
			return
		}
		journal, err := chainFrom(o.given.Journal, from)
		if err != nil {
			r.problem(FileName(base, logSuffix), size, "%v", err)
		} else if _, from = journal.between(from, to); from < min(to, held) {
			report(base, size, from, to)
		}
	}
	if len(o.mu.segments) == 0 {
		checkRecovered(t.start, 0, t.start, held)
	}
	v := &survey{opener: o, listing: ls}
	for i, s := range o.mu.segments {
		summary, whole := r.summaries[s.base]
		switch {
		case !whole: // The report already lists this segment's damage, or the segment was created after Verify ran.
		case i+1 == len(o.mu.segments):
			checkRecovered(s.base, s.size, summary.end, held)
		case !o.facts().Matches(s.base, s.size, summary.offsetSum):
			r.problem(FileName(s.base, logSuffix), 0, "%w", errOffsetSum)
		default:
			facts := summary.facts(s.base, s.size, o.mu.segments[i+1].base)
			facts.IsRecovered = v.startOf(i) >= 0 || !t.point.IsZero() && s.base == t.point.Segment
			switch gap, err := o.gapAfter(s, o.facts(), facts); {
			case err != nil:
				return err
			case gap.Reason == gaps.Unsynced:
				checkRecovered(s.base, s.size, gap.From, gap.To)
			case gap.Verdict == gaps.Lost: // Open leaves this gap to a read or the scrubber, so the journal does not fill it.
				report(s.base, s.size, gap.From, gap.To)
			}
		}
	}
	return nil
}
