package listener

import (
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/wake"
)

// mute is the time until which a connection is not read. It throttles a client that exceeds its quota (KIP-219).
// Responses are still sent.
type mute struct {
	until   atomic.Int64 // Nanoseconds after created, or 0 if the connection is not muted.
	created time.Time
	lifted  wake.Signal // Holds a token after Unmute.
}

// set mutes the connection for d from now, unless it is already muted for longer.
func (m *mute) set(d time.Duration) {
	until := int64(time.Since(m.created) + d)
	for {
		old := m.until.Load()
		if old >= until || m.until.CompareAndSwap(old, until) {
			return
		}
	}
}

// remaining returns how much longer the connection is muted. The result is 0 or negative if it is not muted.
func (m *mute) remaining() time.Duration {
	until := m.until.Load()
	if until == 0 { // Avoid reading the clock in the common case.
		return 0
	}
	left := time.Duration(until) - time.Since(m.created)
	if left <= 0 {
		m.until.CompareAndSwap(until, 0)
	}
	return left
}

// Mute stops reading from the connection for d. A request that has arrived but is not yet being handled is delayed
// too.
func (c *Conn) Mute(d time.Duration) {
	if d > 0 {
		c.server.stats.Mutes.Add(1)
		c.muted.set(d)
		c.limitInput(d)
		c.meter.SetThrottled(time.Now(), c.muted.remaining())
	}
}

// Unmute ends the effect of Mute. Any goroutine may call it.
func (c *Conn) Unmute() {
	c.muted.until.Store(0)
	c.meter.SetThrottled(time.Now(), 0)
	c.muted.lifted.Wake()
}

// awaitUnmuted waits until the connection is unmuted. The idle timeout still applies, or a departed client would hold the
// connection for the whole throttle time.
func (c *Conn) awaitUnmuted() error {
	left := c.muted.remaining()
	if left <= 0 {
		return nil
	}
	c.server.stats.Muted.Add(1)
	defer c.server.stats.Muted.Add(-1)
	c.reader.pause()
	idle := c.server.opts.Idle
	for began := time.Now(); left > 0; left = c.muted.remaining() {
		if idle > 0 {
			rest := idle - time.Since(began)
			if rest <= 0 {
				return errIdle
			}
			left = min(left, rest)
		}
		select {
		case <-time.After(left):
		case <-c.muted.lifted:
		case <-c.serverStop:
			return errStopped
		case <-c.closedCh:
			return errStopped
		}
	}
	return nil
}

// sleep waits for d. It returns false if end or other is closed first. Either may be nil.
func sleep(d time.Duration, end, other <-chan struct{}) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-end:
	case <-other:
	}
	return false
}
