package replicas

import (
	"sync/atomic"
	"time"
)

// busy knows until when somebody is given way to who waits for appends.
type busy struct {
	seen  atomic.Int64 // Bytes that were awaited, at the last look.
	until atomic.Pointer[time.Time]
}

// Busy is for how much longer the cleaner, and copies that catch up, give way to those who
// wait for appends: producers, and leaders elsewhere whose followers in sync are here.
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
