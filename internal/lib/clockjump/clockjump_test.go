package clockjump

import (
	"testing"
	"time"
)

// A jump is distrusted for an hour. Elapsed time is not mistaken for a jump, nor a jump for elapsed time.
func TestClock(t *testing.T) {
	var c Clock
	right := time.Date(2026, 11, 21, 20, 0, 0, 0, time.UTC)
	ran := time.Duration(0)
	f := func(now time.Time, passed, leapt, doubted time.Duration) {
		t.Helper()
		ran += passed
		if got := c.Look(now); got != leapt {
			t.Errorf("a jump of %v, want %v", got, leapt)
		}
		if got := now.Sub(c.Old(now)); got != doubted {
			t.Errorf("%v are distrusted, want %v", got, doubted)
		}
		if c.Ran() != ran {
			t.Errorf("%v have passed, want %v", c.Ran(), ran)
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
func TestFarLeaps(t *testing.T) {
	var c Clock
	now := time.Date(1, 1, 2, 0, 0, 0, 0, time.UTC)
	for range 4 {
		c.Look(now)
		now = now.AddDate(280, 0, 0)
	}
	if old := c.Old(now); old.After(now) {
		t.Errorf("the expiry time is %v at %v", old, now)
	}
}

// With a monotonic reading, hours between two calls are not mistaken for a jump.
func TestClockThatOnlyRuns(t *testing.T) {
	var c Clock
	now := time.Now()
	c.Look(now)
	if leapt := c.Look(now.Add(3 * time.Hour)); leapt != 0 || c.Ran() != 3*time.Hour {
		t.Errorf("a jump of %v, %v have passed", leapt, c.Ran())
	}
}
