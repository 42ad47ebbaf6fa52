package accounts

import "time"

// A history has the current bucket, which is incomplete, and the four before it.
const buckets = 5

// The lengths of a bucket in seconds, for a report's RecentPeriod and LongPeriod.
const (
	recentBucket = 1
	longBucket   = 60
)

// history keeps values for the latest periods of time. Each bucket names its period, so nothing has to run while a client
// is idle, and a clock that jumps only empties the history.
type history[T any] struct {
	periods [buckets]int64
	values  [buckets]T
}

// at returns the value of a period, or nil if a later period has taken its bucket.
func (h *history[T]) at(period int64) *T {
	i := uint64(period) % buckets
	if h.periods[i] == period+buckets {
		return nil
	}
	if h.periods[i] != period {
		h.periods[i], h.values[i] = period, *new(T)
	}
	return &h.values[i]
}

// each calls f with the values that count in the given period.
func (h *history[T]) each(current int64, f func(period int64, value *T)) {
	for i, period := range h.periods {
		if period <= current && period > current-buckets {
			f(period, &h.values[i])
		}
	}
}

// covered returns the time that a history with buckets of the given length covers.
func covered(now time.Time, bucketSeconds int64) time.Duration {
	oldest := (now.Unix()/bucketSeconds - (buckets - 1)) * bucketSeconds
	return now.Sub(time.Unix(oldest, 0))
}

// activity is an account's counts over time.
type activity struct{ recent, long history[Counts] }

// add records the counts of one second.
func (a *activity) add(second int64, c *Counts) {
	addAt(&a.recent, second/recentBucket, c)
	addAt(&a.long, second/longBucket, c)
}

func addAt(h *history[Counts], period int64, c *Counts) {
	if sum := h.at(period); sum != nil {
		sum.Add(c)
	}
}

// merge adds what still counts of another account's activity.
func (a *activity) merge(other *activity, now int64) {
	other.recent.each(now/recentBucket, func(period int64, c *Counts) { addAt(&a.recent, period, c) })
	other.long.each(now/longBucket, func(period int64, c *Counts) { addAt(&a.long, period, c) })
}

// addTo adds the activity to a report's entry.
func (a *activity) addTo(entry *Client, now int64) {
	a.recent.each(now/recentBucket, func(_ int64, c *Counts) { entry.Recent.Add(c) })
	a.long.each(now/longBucket, func(_ int64, c *Counts) { entry.Long.Add(c) })
}
