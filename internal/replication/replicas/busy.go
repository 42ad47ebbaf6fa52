package replicas

import (
	"sync/atomic"
	"time"
)

// busy tracks until when background work yields to awaited appends.
type busy struct {
	seen  atomic.Int64 // Total awaited bytes at the last check.
	until atomic.Pointer[time.Time]
}

// Busy returns how much longer the cleaner and replicas that are catching up should yield to awaited appends: those
// of producers and those of in-sync followers on this broker.
func (r *Replicas) Busy() time.Duration {
	awaited := int64(0)
	for _, d := range r.disks {
		awaited += d.awaited.Load()
	}
	if r.busy.seen.Swap(awaited) != awaited {
		until := time.Now().Add(mannersLast)
		r.busy.until.Store(&until)
	}
	until := r.busy.until.Load()
	if until == nil {
		return 0
	}
	return max(0, time.Until(*until))
}
