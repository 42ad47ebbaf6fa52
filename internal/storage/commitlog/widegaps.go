package commitlog

import (
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// A segment normally begins where its predecessor ends, so that a lost one leaves a visible gap. That is impossible if
// compaction has removed more consecutive offsets than a segment can span. An empty segment then stands for them, as if
// the local cleaner had emptied it.

// skipTo continues the log at base, after such a gap. The active segment must be empty. timestamp is that of the
// records that follow, whose expiry the empty segment must not delay.
func (l *Log) skipTo(base model.Offset, timestamp int64) error {
	gap := segmentRecord{Base: l.active().base, Next: base}
	// Recovery continues past the gap, so it would not notice if a power failure took the records before it.
	if err := l.Sync(); err != nil {
		return err
	}
	if err := l.syncDirEntries(); err != nil {
		return err
	}
	if err := l.rollTo(base); err != nil {
		return err
	}
	if timestamp > 0 {
		if err := l.fs.SetModTime(l.path(gap.Base, logSuffix), timestamp); err != nil {
			return err
		}
	}
	// The record says that the segment stays empty, so a crash must not make it the active one again.
	if err := l.syncDirEntries(); err != nil {
		return err
	}
	return l.updateState(func(s *state) { s.Segments = append(s.Segments, gap) })
}

// isTooWide reports whether a segment at base cannot hold an offset. Kafka and releases before 0.9.0 then begin the next
// segment at that offset, and do not record the gap.
func isTooWide(base, offset model.Offset) bool { return offset-base > maxRelative }

// beganAfterWideGap reports whether the log never had a record from start to first, although its segments do not show that.
// A follower's leader epochs begin with the first batch that it has fetched.
func (l *Log) beganAfterWideGap(start, first model.Offset) bool {
	if !isTooWide(start, first) {
		return false
	}
	b, err := vfs.ReadFile(l.fs, l.epochFile(), maxEpochFile)
	if err != nil {
		return false
	}
	epochs, err := ParseEpochs(b)
	return err == nil && len(epochs) > 0 && epochs[0].Start >= first
}
