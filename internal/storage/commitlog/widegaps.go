package commitlog

import "github.com/barnabas-log/barnabas/model"

// A segment normally begins where its predecessor ends, so that a lost one leaves a visible gap. That is impossible if
// compaction has removed more consecutive offsets than a segment can span. An empty segment then stands for them, as if
// the local cleaner had emptied it.

// skipTo continues the log at base, after such a gap. The active segment must be empty. timestamp is that of the
// records that follow, whose expiry the empty segment must not delay.
func (l *Log) skipTo(base model.Offset, timestamp int64) error {
	empty := l.active().base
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
		if err := l.fs.SetModTime(l.path(empty, logSuffix), timestamp); err != nil {
			return err
		}
	}
	// The record says that the segment stays empty, so a crash must not make it the active one again.
	if err := l.syncDirEntries(); err != nil {
		return err
	}
	return l.updateState(func(s *state) { s.NoteSkip(empty, base) })
}
