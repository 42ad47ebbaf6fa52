package listener

import (
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/server/admission"
)

// acceptTurns admits the work of one accepting goroutine. Starting thousands of connections at once would hold up the node
// as their requests would.
type acceptTurns struct {
	server *Server
	turn   admission.Turn
	began  time.Time
}

// await returns when the next connection may be started, or the server stops.
func (a *acceptTurns) await() {
	if s := a.server; time.Since(a.began) >= maxTurn {
		a.end()
		if s.opts.Scheduler.IsShort(time.Now()) {
			a.turn.Await(s.opts.Scheduler, &s.accepting, admission.Ordinary, s.stopCh)
		}
		a.began = time.Now()
	}
}

func (a *acceptTurns) end() { a.turn.End(maxTurn) }

// acceptWaits has the start times of the connections that are waiting for the gate. There is one per accepting goroutine at most.
type acceptWaits struct {
	sync.Mutex
	began []time.Time
}

// beginAcceptWait records that a connection waits for the gate, until the returned function is called.
func (s *Stats) beginAcceptWait() (end func()) {
	began := time.Now()
	s.waits.Lock()
	defer s.waits.Unlock()
	s.waits.began = append(s.waits.began, began)
	return func() {
		s.waits.Lock()
		defer s.waits.Unlock()
		i := slices.Index(s.waits.began, began)
		s.waits.began = slices.Delete(s.waits.began, i, i+1)
		s.WaitNanos.Add(uint64(time.Since(began)))
	}
}

// AcceptWait returns the total time that accepting has waited for the gate, including a wait in progress. Without
// the wait in progress, the total would stop growing just when the listener accepts no connections at all.
func (s *Stats) AcceptWait() time.Duration {
	s.waits.Lock()
	defer s.waits.Unlock()
	total := time.Duration(s.WaitNanos.Load())
	for _, began := range s.waits.began {
		total += time.Since(began)
	}
	return total
}
