package listener

import (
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

// acceptWaits has the time since which the first connection in line has waited for the gate, or the zero time.
type acceptWaits struct {
	sync.Mutex
	began time.Time
}

// beginAcceptWait records that a connection waits for the gate, until the returned function is called.
func (s *Stats) beginAcceptWait() (end func()) {
	s.waits.Lock()
	defer s.waits.Unlock()
	s.waits.began = time.Now()
	return func() {
		s.waits.Lock()
		defer s.waits.Unlock()
		s.WaitNanos.Add(uint64(time.Since(s.waits.began)))
		s.waits.began = time.Time{}
	}
}

// AcceptWait returns the total time that accepting has waited for the gate, including a wait in progress. Without
// the wait in progress, the total would stop growing just when the listener accepts no connections at all.
func (s *Stats) AcceptWait() time.Duration {
	s.waits.Lock()
	defer s.waits.Unlock()
	total := time.Duration(s.WaitNanos.Load())
	if began := s.waits.began; !began.IsZero() {
		total += time.Since(began)
	}
	return total
}
