package ledger

import (
	"math/rand/v2"
	"sync"
	"time"
)

// A pace is the time between a client's steps: around a fault, and while the test only waits. The tests check ordering, not
// throughput.
type pace struct{ hurried, calm time.Duration }

var (
	producerPace = pace{10 * time.Millisecond, 100 * time.Millisecond}
	copierPace   = pace{50 * time.Millisecond, 400 * time.Millisecond}
	externalPace = pace{50 * time.Millisecond, 400 * time.Millisecond}
)

// burst is how long the clients hurry after a fault may have begun.
const burst = 100 * time.Millisecond

// tempo decides whether all clients of a ledger hurry.
type tempo struct {
	mu           sync.Mutex
	hurriedUntil time.Time
	hurried      chan struct{} // It is closed to wake calm clients, and nil if there are none.
}

func (t *tempo) hurry(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if until := time.Now().Add(d); until.After(t.hurriedUntil) {
		t.hurriedUntil = until
	}
	if t.hurried != nil {
		close(t.hurried)
		t.hurried = nil
	}
}

// pause returns when a client's next step is due.
func (t *tempo) pause(p pace) {
	time.Sleep(p.hurried)
	t.mu.Lock()
	if t.hurried == nil {
		t.hurried = make(chan struct{})
	}
	isCalm, hurried := time.Now().After(t.hurriedUntil), t.hurried
	t.mu.Unlock()
	if isCalm {
		select {
		case <-hurried:
		case <-time.After(p.calm - p.hurried):
		}
	}
}

// Hurry brings the clients to their full pace, and keeps it for a duration after it returns. It returns at a random point of
// their steps, so that a fault can hit any request.
func (l *Ledger) Hurry(d time.Duration) {
	lead := producerPace.hurried + rand.N(externalPace.hurried)
	l.tempo.hurry(lead + d)
	time.Sleep(lead)
}

// ExpectFault is a short [Ledger.Hurry]. GoesOn and the waits for replicas and voters end with it.
func (l *Ledger) ExpectFault() { l.Hurry(burst) }
