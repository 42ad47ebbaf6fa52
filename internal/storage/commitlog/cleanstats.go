package commitlog

import (
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// CleanStats describes how much of a log awaits compaction.
type CleanStats struct {
	// From is the first dirty offset. Limit is the first uncleanable offset, which is a segment's base offset.
	From, Limit model.Offset
	// Clean is the size of the segments that begin before From. Dirty is the size of the segments that hold offsets from
	// From to Limit. A segment may count toward both.
	Clean, Dirty int64
	// Oldest is the earliest first timestamp among the dirty segments, cleanable or not. It is record.NoTimestamp
	// if there is none or it was not requested.
	Oldest int64
}

// Ratio is the share of dirty bytes: 0 to 1, 0 for an empty log.
func (d CleanStats) Ratio() float64 {
	if d.Clean+d.Dirty == 0 {
		return 0
	}
	return float64(d.Dirty) / float64(d.Clean+d.Dirty)
}

// Stats measures how much of the log may be compacted. It excludes the first segment with a record younger than
// minLag (min.compaction.lag.ms), and all later segments. If oldest is set, it also fills in CleanStats.Oldest,
// which may cost one read per segment.
func (c Cleaner) Stats(scope CleanScope, now time.Time, minLag time.Duration, oldest bool) (CleanStats, error) {
	d, err := retryIfReplaced(c.log, func() (CleanStats, error) { return c.stats(scope, now, minLag, oldest) })
	return d, c.log.wrap("dirt", err)
}

func (c Cleaner) stats(scope CleanScope, now time.Time, minLag time.Duration, oldest bool) (CleanStats, error) {
	l := c.log
	l.mu.Lock()
	segments, err := l.mu.segments, l.mu.err
	from := max(scope.From, segments[0].base)
	first, uncleanable := l.segmentIndexLocked(from), scope.firstExcludedLocked(l)
	l.mu.Unlock()
	d := CleanStats{From: from, Oldest: record.NoTimestamp}
	if err != nil {
		return d, err
	}
	sealed := segments[:len(segments)-1]
	for i := first; i < min(uncleanable, len(sealed)) && minLag > 0; i++ {
		ts, err := l.timeOf(sealed[i])
		if err != nil {
			return d, err
		}
		if ts > c.log.opts.Clock.Or(now).Expiry.Add(-minLag).UnixMilli() {
			uncleanable = i
		}
	}
	uncleanable = max(uncleanable, first)
	d.Limit = segments[uncleanable].base
	d.Dirty = c.sizesOf(segments[first:uncleanable])
	clean := first
	if segments[first].base < from {
		clean++
	}
	d.Clean = c.sizesOf(segments[:clean])
	if oldest {
		d.Oldest, err = c.firstTimes(sealed[min(first, len(sealed)):])
	}
	return d, err
}

func (c Cleaner) sizesOf(segments []*segment) (n int64) {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	return sizeOf(segments)
}

// firstTimes returns the earliest positive first-batch timestamp among the segments.
func (c Cleaner) firstTimes(segments []*segment) (int64, error) {
	least := record.NoTimestamp
	for _, s := range segments {
		ts, err := c.log.firstTime(s)
		if isDamage(err) {
			return least, c.log.lookupFailed(s, err)
		} else if err != nil {
			return least, err
		}
		if ts > 0 && (least < 0 || ts < least) {
			least = ts
		}
	}
	return least, nil
}
