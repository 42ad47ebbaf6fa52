package commitlog

import (
	"cmp"
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// The last entry of a time index holds the segment's greatest timestamp, but nothing in Kafka's format shows whether the
// file has lost later entries. findTimes therefore reads the batch headers that follow the entry. With ordered timestamps
// those are few. Otherwise they are half of the segment on average, so the state confirms the entry instead.

const (
	// maxEntriesAfterMaxTime is how many offset index entries may follow the greatest timestamp of a segment that has no
	// timeRecord. Each costs about one read.
	maxEntriesAfterMaxTime = 16
	// maxTimeRecords keeps the state, which is written whole, near 200 KiB. It covers 4 TiB of default segments.
	maxTimeRecords = 4096
)

// timeRecord is the greatest timestamp of a sealed segment. It counts only if both the segment's size and its time index
// agree with it, so an outdated one does no harm.
type timeRecord struct {
	Base       model.Offset
	Size, Time int64
}

func compareBases(a, b timeRecord) int { return cmp.Compare(a.Base, b.Base) }

func (s *state) hasTimeRecord(r timeRecord) bool {
	i, found := slices.BinarySearchFunc(s.MaxTimes, r, compareBases)
	return found && s.MaxTimes[i] == r
}

// noteTimesLocked has the next recovery point store a sealed segment's greatest timestamp, if that saves reads.
func (l *Log) noteTimesLocked(s *segment, maxTime int64, entriesAfter int) {
	r := timeRecord{s.base, s.size, maxTime}
	if entriesAfter > maxEntriesAfterMaxTime && !s.timesGuessed && !l.state.Load().hasTimeRecord(r) {
		l.mu.unstoredTimes = append(l.mu.unstoredTimes, r)
		l.rebuilt.Store(true)
	}
}

// storeTimes stores the noted timestamps. It ignores a failure, because the next scrub notes them again.
func (l *Log) storeTimes() {
	l.mu.Lock()
	noted := l.mu.unstoredTimes
	l.mu.unstoredTimes = nil
	l.mu.Unlock()
	if len(noted) == 0 {
		return
	}
	l.updateState(func(s *state) {
		all := slices.DeleteFunc(append(noted, s.MaxTimes...), func(r timeRecord) bool { return l.segmentSize(r.Base) != r.Size })
		slices.SortStableFunc(all, func(a, b timeRecord) int { return cmp.Or(cmp.Compare(b.Size, a.Size), compareBases(a, b)) })
		all = slices.CompactFunc(all, func(a, b timeRecord) bool { return a.Base == b.Base })
		s.MaxTimes = all[:min(len(all), maxTimeRecords)] // The largest segments would cost the most.
		slices.SortFunc(s.MaxTimes, compareBases)
	})
}
