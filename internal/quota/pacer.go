package quota

import "time"

// Pacer limits the rate of work after the work is done: a caller that is ahead of the rate waits until it is back on
// schedule. Changing the rate resets the Pacer, because work done at a low rate could otherwise cause days of
// waiting.
type Pacer struct {
	rate int64
	due  time.Time // When the work done so far would have finished at exactly the rate.
}

// longestWait caps a wait, because the rate may change meanwhile.
const longestWait = time.Second

// Wait returns how long to pause at the given rate per second. At rate 0 it always returns longestWait.
func (p *Pacer) Wait(rate int64, now time.Time) time.Duration {
	if rate != p.rate {
		p.rate, p.due = rate, time.Time{}
	}
	if rate <= 0 {
		return longestWait
	}
	return max(0, min(p.due.Sub(now), longestWait))
}

// Spend records n units of work.
func (p *Pacer) Spend(n int, now time.Time) {
	if p.due.Before(now) {
		p.due = now
	}
	if p.rate > 0 {
		p.due = p.due.Add(time.Duration(float64(n) / float64(p.rate) * float64(time.Second)))
	}
}
