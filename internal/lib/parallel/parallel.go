// Package parallel runs the iterations of a loop on a bounded number of goroutines, or alternatives until one succeeds.
//
// It does not use errgroup, which starts a goroutine for each iteration. That takes up to twice the CPU time for short iterations, and
// the journal has one for each log in every frame.
package parallel

import (
	"sync"
	"sync/atomic"
)

// For calls do for each index below n, on up to workers goroutines. One of them is the caller's.
func For(workers, n int, do func(i int)) {
	if min(workers, n) <= 1 { // This allocates nothing.
		for i := range n {
			do(i)
		}
		return
	}
	var next atomic.Int64
	work := func() {
		for i := next.Add(1) - 1; i < int64(n); i = next.Add(1) - 1 {
			do(int(i))
		}
	}
	var others sync.WaitGroup
	for range min(workers, n) - 1 {
		others.Go(work)
	}
	work()
	others.Wait()
}
