package quota

import "time"

// Pace holds work to a rate, after the fact: who did too much waits until it would have been
// due. Another rate begins anew, for what was done at a low one may be due in days.
type Pace struct {
	rate int64
	due  time.Time // All that was done.
}

// longestWait is after what time to ask again at the latest: the rate may have changed.
const longestWait = time.Second

// Wait returns how long to do nothing, at a rate per second. With 0 it never ends.
func (p *Pace) Wait(rate int64, now time.Time) time.Duration {
	if rate != p.rate {
		p.rate, p.due = rate, time.Time{}
	}
	if rate <= 0 {
		return longestWait
	}
	return max(0, min(p.due.Sub(now), longestWait))
}

// Spend notes what was done.
func (p *Pace) Spend(n int, now time.Time) {
	if p.due.Before(now) {
		p.due = now
	}
	if p.rate > 0 {
		p.due = p.due.Add(time.Duration(float64(n) / float64(p.rate) * float64(time.Second)))
	}
}
