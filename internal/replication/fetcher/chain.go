package fetcher

import (
	"sync/atomic"
	"time"
)

// With chain replication (replication.mode=chain) a follower has two replica fetchers, one for its predecessor and
// one for the leader. While the predecessor delivers records, the partition is not fetched from the leader, and a
// [chainReporter] sends the leader the follower's offsets. If the records stop, because the partition is idle or the
// predecessor is down or slow, the follower fetches from the leader again. An isolated record thus takes the short
// path, and a chain never waits for a failed member.

// predecessorTimeout is how long a follower relies on its predecessor after last receiving records from it.
const predecessorTimeout = 200 * time.Millisecond

// chainLink is a follower's position in a chain.
type chainLink struct {
	fetcher      *fetcher                  // Guarded by the Manager's lock.
	lastDelivery atomic.Pointer[time.Time] // When the predecessor last delivered records; nil after a reset.
}

// leaderFetchDelay returns how much longer fetching from the leader can be skipped.
func (l *chainLink) leaderFetchDelay(now time.Time) time.Duration {
	if l == nil {
		return 0
	}
	delivered := l.lastDelivery.Load()
	if delivered == nil {
		return 0
	}
	return delivered.Add(predecessorTimeout).Sub(now)
}
