package replicas

import (
	"sync/atomic"
	"time"
)

// produceActivity tracks how long background work must yield to awaited appends, that is, appends that a producer is
// waiting for.
type produceActivity struct {
	seen  atomic.Int64 // Total awaited bytes at the last check.
	until atomic.Pointer[time.Time]
}

// YieldTime returns how much longer the cleaner and replicas that are catching up should yield to awaited appends: those
// of producers and those of in-sync followers on this broker.
func (r *Replicas) YieldTime() time.Duration {
	awaited := int64(0)
	for _, d := range r.disks {
		awaited += d.awaitedBytes.Load()
	}
	if r.activity.seen.Swap(awaited) != awaited {
		until := time.Now().Add(yieldDuration)
		r.activity.until.Store(&until)
	}
	until := r.activity.until.Load()
	if until == nil {
		return 0
	}
	return max(0, time.Until(*until))
}
