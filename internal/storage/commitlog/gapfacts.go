package commitlog

import (
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog/gaps"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// The package gaps decides whether a gap is a loss. This file gathers the facts for it, and reads a file only if the verdict
// can depend on it.

// facts returns those that need neither a lock nor a file.
func (l *Log) facts() *gaps.Log {
	return &gaps.Log{Stored: l.state.Load().Stored, CleanedTo: l.cleanedAtOpen, IsReplicated: l.replicated, IsMirrored: l.mirrored}
}

// facts also says who wrote the directory, which matters only until it is recovered.
func (o *opener) facts() *gaps.Log {
	facts := o.Log.facts()
	facts.IsForeign, facts.IsLegacy = o.given.WrittenByKafka, o.given.RecoveryPoint.Revision == LegacyRevision
	return facts
}

func (m segmentSummary) facts(base model.Offset, size int64, next model.Offset) gaps.Segment {
	return gaps.Segment{Base: base, End: m.end, Next: next, Size: size, LooksCompacted: m.compacted}
}

// gapAfter completes the facts, and judges the offsets between the intact batches of a sealed segment and the next segment.
func (l *Log) gapAfter(s *segment, log *gaps.Log, facts gaps.Segment) (gaps.Gap, error) {
	log.Start = l.Start()
	if facts.Size == 0 && gaps.IsTooWide(facts.Base, facts.Next) {
		log.FirstEpochStart, _, _ = l.startOfEpochFile() // An unreadable checkpoint explains no gap.
	}
	if gap := log.After(facts); gap.Reason != gaps.NoEvidence {
		return gap, nil
	}
	offsets, times, _, err := l.readIndexes(s)
	facts.IsIndexedBeyond = slices.ContainsFunc(offsets, func(e IndexEntry) bool { return e.Position >= facts.Size }) ||
		slices.ContainsFunc(times, func(e TimeEntry) bool { return e.Offset >= facts.End })
	return log.After(facts), err
}

// gapBeforeFirst judges the offsets between the highest recorded log start offset and the first segment. retired is from
// hasDeletedSegments.
func (o *opener) gapBeforeFirst(retired bool) (gaps.Gap, error) {
	if len(o.mu.segments) == 0 {
		return gaps.Gap{}, nil
	}
	stored, log, s := o.state.Load(), o.facts(), o.mu.segments[0]
	first := gaps.First{Base: s.base, IsTiered: stored.Remote != nil, FollowsDeleted: retired}
	log.Start = max(o.storedStart, stored.Start)
	if first.IsTiered {
		log.Start = max(log.Start, stored.Remote.Start, stored.Remote.End)
	}
	if gap := log.Before(first); gap.Verdict == gaps.None {
		return gap, nil
	}
	start, hasNoEpochs, err := o.startOfEpochFile()
	if err != nil && log.IsForeign && !first.IsTiered { // The checkpoint may be the only record of the log start offset.
		return gaps.Gap{}, err
	}
	log.FirstEpochStart, first.IsEmptied = start, hasNoEpochs && s.size == 0
	return log.Before(first), nil
}

// startOfEpochFile returns the offset at which the leader epoch checkpoint begins, or 0 if it is missing, damaged or empty.
func (l *Log) startOfEpochFile() (start model.Offset, isEmpty bool, _ error) {
	b, err := vfs.ReadFile(l.fs, l.epochFile(), maxEpochFile)
	if unlessMissing(err) != nil {
		return 0, false, err
	}
	epochs, err := ParseEpochs(b)
	if err != nil || len(epochs) == 0 {
		return 0, err == nil, nil
	}
	return epochs[0].Start, false, nil
}

// missingError says why a gap counts as a loss.
func missingError(gap gaps.Gap) error { return fmt.Errorf("%w (%s)", errMissing, gap.Reason) }
