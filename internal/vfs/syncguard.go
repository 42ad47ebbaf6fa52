package vfs

import "sync"

// SyncGuard reports a write error to every goroutine that syncs the same data. Linux reports such an error only once per
// descriptor, so of two syncs one could otherwise succeed although its data was lost. The zero value is ready for use.
type SyncGuard struct {
	mu      sync.Mutex
	settled sync.Cond
	running int
	rounds  uint64 // How often running has dropped to zero.
	err     error
}

// Do runs a sync and returns the first error of any call so far. Before it reports success, it waits for the calls that
// overlap with this one, because any of them may have received the error for this call's data.
func (g *SyncGuard) Do(call func() error) error {
	g.mu.Lock()
	if g.settled.L == nil {
		g.settled.L = &g.mu
	}
	g.running++
	g.mu.Unlock()

	err := call()

	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err == nil {
		g.err = err
	}
	round := g.rounds
	if g.running--; g.running == 0 {
		g.rounds++
	}
	g.settled.Broadcast()
	for g.err == nil && g.rounds == round {
		g.settled.Wait()
	}
	return g.err
}
