package datadir

import (
	"testing"
	"time"
)

// observeDisk feeds c the syncs of a disk with the given costs.
func observeDisk(c *SyncCost, perFile, perMiB time.Duration, groups int) {
	for range costSamples {
		c.ObserveFiles(1, 4<<20, perFile+4*perMiB, false)
	}
	for range groups {
		c.ObserveFiles(32, 1<<20, 32*perFile+perMiB, true)
	}
}

func TestBreakEvenFollowsTheDisk(t *testing.T) {
	f := func(name string, perFile, perMiB time.Duration, low, high int64) {
		var c SyncCost
		if observeDisk(&c, perFile, perMiB, costSamples); c.BreakEven() < low || c.BreakEven() > high {
			t.Errorf("%s: %d bytes, want %d to %d", name, c.BreakEven(), low, high)
		}
	}
	f("NVMe", 5*time.Microsecond, 500*time.Microsecond, MinBreakEven, MinBreakEven)
	f("cloud volume", time.Millisecond, 8*time.Millisecond, 110<<10, 130<<10)
	f("spinning disk", 8*time.Millisecond, 6*time.Millisecond, MaxBreakEven, MaxBreakEven)
}

func TestBreakEvenIgnoresStallsAndIsMeasuredAgain(t *testing.T) {
	var c SyncCost
	observeDisk(&c, 5*time.Microsecond, time.Millisecond, costSamples-1)
	c.ObserveFiles(32, 1<<20, time.Minute, true)
	if got := c.BreakEven(); got != MinBreakEven {
		t.Errorf("%d bytes after one stall", got)
	}
	if observeDisk(&c, time.Millisecond, time.Millisecond, costSamples); c.BreakEven() == MinBreakEven {
		t.Error("the estimate did not follow a disk that became slow")
	}
	before := c.BreakEven()
	if c.ObserveJournal(1<<20, time.Minute); c.BreakEven() != before {
		t.Error("one stalled write to the journal changed the estimate")
	}
	for range remeasureAfter >> 22 {
		c.ObserveJournal(4<<20, 4*time.Millisecond)
	}
	if got := c.BreakEven(); got != MinBreakEven {
		t.Errorf("%d bytes after a long time without a measurement", got)
	}
}
