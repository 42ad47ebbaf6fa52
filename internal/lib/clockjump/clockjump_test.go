package clockjump

import (
	"testing"
	"time"
)

// A jump is distrusted for an hour. Elapsed time is not mistaken for a jump, nor a jump for elapsed time.
func TestJumpIsDistrustedForAnHour(t *testing.T) {
	var c Clock
	right := time.Date(2026, 11, 21, 20, 0, 0, 0, time.UTC)
	elapsed := time.Duration(0)
	f := func(now time.Time, passed, jumped, distrusted time.Duration) {
		t.Helper()
		elapsed += passed
		if got := c.Observe(now); got != jumped {
			t.Errorf("a jump of %v, want %v", got, jumped)
		}
		if got := now.Sub(c.ExpiryTime(now)); got != distrusted {
			t.Errorf("%v are distrusted, want %v", got, distrusted)
		}
		if c.Elapsed() != elapsed {
			t.Errorf("%v have passed, want %v", c.Elapsed(), elapsed)
		}
	}
	const year = 365 * 24 * time.Hour
	f(right, 0, 0, 0)
	f(right.Add(time.Minute), time.Minute, 0, 0)
	f(right.Add(time.Minute+year), 0, year, year)
	f(right.Add(2*time.Minute+year), time.Minute, 0, year)
	f(right.Add(2*time.Minute+3*year), 0, 2*year, 3*year)
	f(right.Add(2*time.Minute), 0, 0, 0) // The clock is corrected.
	f(right.Add(2*time.Minute-year), 0, 0, 0)
	f(right.Add(2*time.Minute), 0, year, year)
	for range 6 {
		right = right.Add(9 * time.Minute)
		f(right.Add(2*time.Minute), 9*time.Minute, 0, year)
	}
	f(right.Add(9*time.Minute), 7*time.Minute, 0, 0) // The jump is trusted now.
	f(right.Add(8*time.Minute), 0, 0, 0)             // A small step back is neither elapsed time nor a jump.
}

// Repeated huge jumps do not overflow.
func TestHugeJumpsDoNotOverflow(t *testing.T) {
	var c Clock
	now := time.Date(1, 1, 2, 0, 0, 0, 0, time.UTC)
	for range 4 {
		c.Observe(now)
		now = now.AddDate(280, 0, 0)
	}
	if old := c.ExpiryTime(now); old.After(now) {
		t.Errorf("the expiry time is %v at %v", old, now)
	}
}

// With a monotonic reading, hours between two calls are not mistaken for a jump.
func TestMonotonicReadingIsNotAJump(t *testing.T) {
	var c Clock
	now := time.Now()
	c.Observe(now)
	if jumped := c.Observe(now.Add(3 * time.Hour)); jumped != 0 || c.Elapsed() != 3*time.Hour {
		t.Errorf("a jump of %v, %v have passed", jumped, c.Elapsed())
	}
}
