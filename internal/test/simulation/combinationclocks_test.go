package simulation

import (
	"math/rand/v2"
	"time"
)

const (
	day  = 24 * time.Hour
	year = 365 * day
)

// clockFaults keeps one node's clock wrong. Its own source of randomness leaves a seed's other choices as they are.
type clockFaults struct {
	rng  *rand.Rand
	node int // Negative if all clocks are right.
}

func drawClockFaults(seed uint64) clockFaults {
	rng := rand.New(rand.NewPCG(seed, 32))
	return clockFaults{rng, rng.IntN(2*combinationNodes) - combinationNodes}
}

// disturbClock steps the wrong clock, and changes its drift.
func (s *combinationRun) disturbClock() {
	if f := s.clockFaults; f.node >= 0 {
		ahead := oneOf(f.rng, 0, 20*time.Second, 30*time.Minute, 9*time.Hour, 30*day, year) * oneOf[time.Duration](f.rng, 1, -1)
		s.setClock(f.node, ahead, oneOf(f.rng, 0, 0, 0.5, -0.5))
	}
}

func (s *combinationRun) setClock(i int, ahead time.Duration, drift float64) {
	s.logf("the clock of node %d is ahead by %v, and drifts by %v", i+1, ahead, drift)
	if drift != 0 {
		// On its way, the clock passes errors that a node cannot tell from the time that a response takes.
		s.ledger.locked(func() { s.ledger.mu.clockTolerance = 2*time.Second + 40*s.latency })
	}
	s.nodes[i].clock.set(ahead, drift)
}
