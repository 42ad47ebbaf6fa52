package retention

import "time"

// WatchClock checks for a forward jump of the system clock. The maintenance loop calls it every second.
func (r *Retention) WatchClock(now time.Time) {
	if by := r.clock.Observe(now); by > 0 {
		r.opts.Log.Warn("system clock jumped forward: time-based retention and offset expiry use the old time for an hour; if the clock is wrong, correct it now",
			"dir", r.opts.Data.Path(), "by", by)
	}
}
