package replicas

import "time"

// watchClock checks for a forward jump of the system clock. The maintenance loop calls it every second.
func (d *disk) watchClock(now time.Time) {
	if by := d.retention.clock.Observe(now); by > 0 {
		d.owner.opts.Log.Warn("system clock jumped forward: time-based retention and offset expiry use the old time for an hour; if the clock is wrong, correct it now",
			"dir", d.dir.Path(), "by", by)
	}
}
