// Package clockjump detects wall clock jumps. It distinguishes elapsed time from adjustments by an operator or a
// time server. It has no clock of its own; callers pass in the time.
package clockjump

import (
	"math"
	"time"
)

// Clock tracks jumps of the wall clock. A jump of years would expire everything at once: retention would delete all
// records, groups would lose their offsets, and open transactions would be aborted. After a jump, expiry therefore
// follows the old clock for DistrustPeriod, so that nothing is lost if an operator corrects the clock. If the jump
// was itself a correction, expiry is delayed by that period.
//
// The zero Clock is ready to use. Its owner calls Observe whenever it needs the time, and no later than Due.
type Clock struct {
	last, jumpedAt time.Time // The times of the last Observe and of the last jump.
	distrusted     time.Duration
	elapsed        time.Duration
}

const (
	// MinJump is the smallest clock change that is treated as a jump. Most pauses of the process or machine are
	// shorter, and mistaking one for a jump is harmless.
	MinJump = time.Hour
	// DistrustPeriod is how long expiry ignores a jump, which gives an operator time to notice it.
	DistrustPeriod = time.Hour
)

// Observe records the current time. It returns how far the clock jumped forward since the last call, or 0.
func (c *Clock) Observe(now time.Time) (jumped time.Duration) {
	last := c.last
	c.last = now
	if last.IsZero() {
		return 0
	}
	passed, by := elapsedAndAdjustment(last, now)
	c.elapsed += passed
	switch {
	case by >= MinJump:
		c.distrusted, c.jumpedAt = min(c.distrusted, math.MaxInt64-by)+by, now
		return by
	case by <= -MinJump:
		c.distrusted = max(0, c.distrusted+by)
	case now.Sub(c.jumpedAt) >= DistrustPeriod:
		c.distrusted = 0
	}
	return 0
}

// elapsedAndAdjustment returns the time that elapsed between two readings, and the amount by which the clock was
// adjusted.
func elapsedAndAdjustment(last, now time.Time) (passed, set time.Duration) {
	// Round(0) strips the monotonic reading, which Sub would otherwise use.
	wall := now.Round(0).Sub(last.Round(0))
	switch elapsed := now.Sub(last); {
	case now != now.Round(0) && last != last.Round(0):
		return elapsed, wall - elapsed
	case wall >= MinJump || wall <= -MinJump:
		return 0, wall
	}
	return max(0, wall), 0
}

// Due returns the deadline for the next Observe. Without a monotonic reading, an hour between calls would be
// indistinguishable from a jump.
func (c *Clock) Due() time.Time { return c.last.Add(MinJump / 2) }

// ExpiryTime returns the time to use for expiry: now, minus any jump that is still distrusted.
func (c *Clock) ExpiryTime(now time.Time) time.Time { return now.Add(-c.distrusted) }

// Elapsed returns the time that elapsed between the first and the last Observe, excluding clock jumps.
func (c *Clock) Elapsed() time.Duration { return c.elapsed }
