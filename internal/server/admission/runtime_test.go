package admission

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// The scheduler relies on both properties of the runtime, which no document promises.
func TestRuntimeBacklogIsVisibleAndDrains(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	b, err := NewRuntimeBacklog()
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	// The runtime may preempt this goroutine at any time, so not every attempt shows them.
	const goroutines = 100
	seen, drained := false, false
	for attempt := 0; attempt < 1000 && !(seen && drained); attempt++ {
		var done atomic.Int64
		var all sync.WaitGroup
		for range goroutines {
			all.Go(func() {
				for range 100 {
					runtime.Gosched()
				}
				done.Add(1)
			})
		}
		seen = seen || b.Runnable() >= goroutines
		b.Drain()
		drained = drained || done.Load() == goroutines
		all.Wait()
	}
	if !seen || !drained {
		t.Errorf("the backlog was seen: %v; Drain has waited for it: %v", seen, drained)
	}
}
