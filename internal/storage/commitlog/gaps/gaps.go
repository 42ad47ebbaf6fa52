// Package gaps decides whether offsets that a log lacks were removed by compaction or were lost. It works on plain values,
// and knows nothing of files or locks.
//
// The rule is that a segment ends where the next one begins, unless its [Entry] says otherwise. Barnabas stores an entry
// before it leaves such a gap. Kafka and earlier releases store none, so a gap in what they may have compacted is unknown,
// unless something still refers to the missing batches. docs/internals/formats/log-directory.md has the rule as a table.
package gaps

import (
	"github.com/barnabas-log/barnabas/model"
)

// MaxSpan is the greatest distance of an offset from its segment's base offset.
const MaxSpan = 1<<31 - 1

// IsTooWide reports whether a segment at base cannot hold an offset. Kafka and releases before 0.9.0 then begin the next
// segment at that offset, and do not record the gap.
func IsTooWide(base, offset model.Offset) bool { return offset-base > MaxSpan }

// Verdict says what became of the offsets in a gap.
type Verdict int8

const (
	// None means that the log lacks no offset that it should serve.
	None Verdict = iota
	// Compacted means that a cleaner removed the records, here or on the replica that the log was fetched from.
	Compacted
	// Lost means that the log had records there, or a file that stood for them. Reads fail until they are repaired.
	Lost
	// Unknown means that compaction is possible and nothing indicates a loss. Reads continue after the gap, as in Kafka.
	Unknown
)

// Reason names the rule that gave a verdict, in words for the operator.
type Reason string

// The reasons, in the order in which [Log.After] tries their rules.
const (
	Adjacent     Reason = "the next segment follows without a gap"
	Deleted      Reason = "the offsets are below the log start offset"
	Unsynced     Reason = "the gap is above the recovery point"
	NeverFetched Reason = "the first leader epoch begins after the gap"
	Merged       Reason = "compaction merged the segment into an earlier one"
	Placeholder  Reason = "an empty segment stands for the lost records"
	EndsEarlier  Reason = "the next segment began earlier when this one was recorded"
	Assumed      Reason = "the scrubber found the gap, and nothing indicated a loss"
	Recorded     Reason = "the gap was recorded when it was made"
	OtherSize    Reason = "the segment was recorded with another size"
	Outlived     Reason = "a recorded segment began in the gap"
	Fetched      Reason = "the segment was fetched without a gap after it"
	NeverCleaned Reason = "nothing shows that the segment was compacted"
	Indexed      Reason = "an index refers to the missing batches"
	NoEvidence   Reason = "another cleaner may have left the gap"
	// NotDeleted comes only from [Log.Before].
	NotDeleted Reason = "nothing shows that the offsets were deleted"
)

// Gap is the verdict on the offsets from From to To-1.
type Gap struct {
	From, To model.Offset
	Verdict  Verdict
	Reason   Reason
}

// Log holds the facts about a whole log.
type Log struct {
	Stored
	// Start is the log start offset, and CleanedTo is the cleaner checkpoint.
	Start, CleanedTo model.Offset
	// FirstEpochStart is the offset at which the leader epoch checkpoint begins, or 0 if that is unknown.
	FirstEpochStart model.Offset
	// IsForeign says that Kafka wrote the directory, or that it was copied, perhaps during a compaction. IsLegacy says that
	// it was last written by a release that had no [Stored.Sparse].
	IsForeign, IsLegacy bool
	// IsReplicated says that other replicas exist. A wrong verdict of Lost then costs only a repair.
	IsReplicated bool
	// IsMirrored says that the records come from another cluster, with that cluster's gaps.
	IsMirrored bool
}

// Segment holds the facts about one segment.
type Segment struct {
	// End is the end offset of the last intact batch, or Base. Next is the base offset of the next segment, if there is one.
	Base, End, Next model.Offset
	Size            int64
	// IsRecovered says that the recovery point does not cover the segment's end, and that recovery has yet to accept it.
	IsRecovered bool
	// LooksCompacted says that a batch follows a gap, lacks records or has a delete horizon.
	LooksCompacted bool
	// IsIndexedBeyond says that an index refers to a position from Size on, or to an offset from End on. It matters only where
	// the reason would otherwise be NoEvidence, so the caller need not read the indexes before then.
	IsIndexedBeyond bool
}

// After judges the offsets between a sealed segment and the next one.
//
// A power failure can cause only the loss with the reason Unsynced, so that is the only gap at which recovery may end a log.
func (l *Log) After(s Segment) Gap {
	gap := func(v Verdict, why Reason) Gap { return Gap{s.End, s.Next, v, why} }
	if s.End >= s.Next {
		return gap(None, Adjacent)
	}
	own, recordedSize, isRecorded := l.find(s.Base, s.Size)
	switch {
	case s.Next <= l.Start:
		return gap(None, Deleted)
	case s.IsRecovered && l.isAsAppended(s):
		return gap(Lost, Unsynced)
	case s.Size == 0 && l.beginsAfter(s.Base, s.Next):
		return gap(Compacted, NeverFetched)
	case l.has(func(r Entry) bool { return r.Base < s.Base && r.Next >= s.Next }):
		// The segment is an original that a crash during a swap left behind. Compaction removed all its records.
		return gap(Compacted, Merged)
	case isRecorded && own.Next == s.Base:
		return Gap{s.Base, s.Next, Lost, Placeholder}
	case isRecorded && own.Next < s.Next:
		return Gap{own.Next, s.Next, Lost, EndsEarlier}
	case own.Assumed:
		return gap(Unknown, Assumed)
	case isRecorded:
		return gap(Compacted, Recorded)
	case recordedSize >= 0:
		return gap(Lost, OtherSize)
	case l.has(func(r Entry) bool { return !r.Pending && r.Base >= s.End && r.Base < s.Next }):
		return gap(Lost, Outlived)
	case s.Size > 0 && l.isContiguousAt(s.Base):
		return gap(Lost, Fetched)
	case s.Size > 0 && !l.mayBeCompacted(s):
		return gap(Lost, NeverCleaned)
	case s.IsIndexedBeyond:
		return gap(Lost, Indexed)
	}
	return gap(Unknown, NoEvidence)
}

// isAsAppended reports whether a segment above the recovery point, where the local cleaner does not work, must end where the
// next one begins. A segment is synced before it is recorded, and before a roll over a gap that is too wide.
func (l *Log) isAsAppended(s Segment) bool {
	_, isRecorded := l.EntryOf(s.Base, s.Size)
	return !l.IsForeign && !isRecorded && !IsTooWide(s.Base, s.Next)
}

// beginsAfter reports whether the log skipped the offsets from start to first when it was new. A follower's leader epochs
// begin with the first batch that it has fetched.
func (l *Log) beginsAfter(start, first model.Offset) bool {
	return IsTooWide(start, first) && l.FirstEpochStart >= first
}

// mayBeCompacted reports whether a cleaner that stores no entries may have left a gap after a segment.
func (l *Log) mayBeCompacted(s Segment) bool {
	// A mirrored log has the gaps of its source, so they do not show that it was compacted here. Without a replica they
	// still count, because in a backup the entries may be older than a compaction.
	if s.LooksCompacted && !(l.IsMirrored && l.IsReplicated) || IsTooWide(s.Base, s.Next) {
		return true
	}
	// A compaction pass records every segment that it covers. If no later segment has an entry, the directory may be older
	// than the cleaner checkpoint. Another replica can show whether anything is missing.
	isAfterEntries := len(l.Segments) > 0 && !l.has(func(r Entry) bool { return r.Base > s.Base })
	return s.Base < l.CleanedTo && !(l.IsReplicated && isAfterEntries)
}

// MaySkipWithin reports whether a batch that recovery finds in a segment may follow a gap. Otherwise its base offset, which no
// checksum covers, is damaged.
func (l *Log) MaySkipWithin(s Segment) bool { return l.Sparse || l.IsLegacy || !l.isAsAppended(s) }

// NeedsEntry reports whether an intact segment without an entry has a gap after it, or whether a later loss there would
// pass for one.
func (l *Log) NeedsEntry(s Segment) bool {
	// Every segment of a mirrored log may have its source's gaps, and there may be too many to record.
	return s.End < s.Next || s.Base < l.CleanedTo || s.LooksCompacted && !l.IsMirrored
}

// IsOtherVersion reports whether a sealed segment's file may be an older version, from before a compaction, because its
// size differs from the recorded size. None of its batches can then be used: it may hold records whose tombstones or
// abort markers are gone.
//
// A file that is too small may instead be the right version with its end missing. If there is no other replica to repair
// it from, IsOtherVersion assumes that and reports false.
func (l *Log) IsOtherVersion(base model.Offset, size int64) bool {
	_, recordedSize, isRecorded := l.find(base, size)
	return !isRecorded && recordedSize >= 0 && (size > recordedSize || l.IsReplicated)
}

// Matches reports whether a sealed segment agrees with its entry, if it has one.
func (l *Log) Matches(base model.Offset, size int64, offsetSum uint32) bool {
	if r, ok := l.EntryOf(base, size); ok {
		return r.OffsetSum == offsetSum
	}
	return !l.IsOtherVersion(base, size)
}

// First holds the facts about a log's first segment.
type First struct {
	Base model.Offset
	// IsTiered says that remote storage continues the log. [Log.Start] then includes the uploaded records.
	IsTiered bool
	// FollowsDeleted says that retention was deleting the segments before it when the log was last open.
	FollowsDeleted bool
	// IsEmptied says that both the segment and the leader epoch checkpoint are empty.
	IsEmptied bool
}

// Before judges the offsets between the log start offset and the first segment. If their absence were taken for retention,
// the followers would delete the same records, and a tiered log would delete its remote records.
func (l *Log) Before(f First) Gap {
	start := l.Start
	switch {
	case f.IsTiered: // The uploaded range records every deletion.
	case f.FollowsDeleted:
		start = f.Base
	case !l.IsForeign:
	case f.IsEmptied, l.FirstEpochStart >= f.Base:
		// Kafka stores no start offset for a log that starts with its first segment. It does remove the leader epochs of
		// deleted records, and all of them when it empties a log.
		start = f.Base
	case !l.IsMirrored && len(l.Segments) == 0:
		// In other logs the first epoch may follow a gap, so the repair has to find the log start offset.
		start = max(start, l.FirstEpochStart)
	}
	switch {
	case start >= f.Base:
		return Gap{f.Base, f.Base, None, Deleted}
	case l.beginsAfter(start, f.Base):
		return Gap{start, f.Base, Compacted, NeverFetched}
	}
	return Gap{start, f.Base, Lost, NotDeleted}
}
