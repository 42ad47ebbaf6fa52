package simulation

import (
	"sync/atomic"
	"time"
)

// wallClock is a machine's clock, which runs on across restarts. The zero value shows the true time.
type wallClock struct{ setting atomic.Pointer[clockSetting] }

type clockSetting struct {
	at    time.Time
	ahead time.Duration
	drift float64
}

// set steps the clock to the given distance from the true time. It then gains drift seconds in each second.
func (c *wallClock) set(ahead time.Duration, drift float64) {
	c.setting.Store(&clockSetting{time.Now(), ahead, drift})
}

func (c *wallClock) now() time.Time {
	s := c.setting.Load()
	if s == nil {
		return time.Now()
	}
	return time.Now().Add(s.ahead + time.Duration(s.drift*float64(time.Since(s.at))))
}

// monotonic returns a clock that is as wrong as this one is now, but never steps. Virtual time has no monotonic readings,
// so one function cannot be both.
func (c *wallClock) monotonic() func() time.Time {
	ahead := time.Until(c.now())
	return func() time.Time { return time.Now().Add(ahead) }
}
