package datadir

import (
	"testing"
	"time"
)

// The strategy finds the cheaper method, and adapts when the costs change.
func TestSyncStrategyAdaptsToTheDisk(t *testing.T) {
	f := func(name string, n int, each, all time.Duration, want bool) {
		t.Helper()
		var c SyncStrategy
		used := map[bool]int{}
		for i := range 4000 {
			if i == 2000 { // The disk's costs change here. Reset the counts, but not the strategy.
				clear(used)
			}
			e, a := each, all
			if i < 2000 {
				e, a = time.Millisecond, time.Millisecond
			}
			together := c.UseSyncFS(n)
			used[together]++
			if together {
				c.Observe(true, n, a)
			} else {
				c.Observe(false, n, time.Duration(n)*e)
			}
		}
		if share := float64(used[want]) / 2000; share < 0.9 {
			t.Errorf("%s: %v in %.0f%% of the groups", name, want, share*100)
		}
	}
	f("few files", 2, time.Millisecond, time.Microsecond, false)
	f("many files", 16, 400*time.Microsecond, 1200*time.Microsecond, true)
	f("gigabytes of other dirty data", 16, 400*time.Microsecond, 3*time.Second, false)
	f("gigabytes of other dirty data, and large groups", 200, 400*time.Microsecond, 3*time.Second, false)
	f("a disk that syncs for free", 16, time.Microsecond, 200*time.Microsecond, false)
}

// A group of thousands of files is never synced file by file just to measure the cost.
func TestLargeGroupsAreNotUsedForTrials(t *testing.T) {
	var c SyncStrategy
	for i := range 1000 {
		if !c.UseSyncFS(3000) {
			t.Fatalf("group %d is synced file by file", i)
		}
		c.Observe(true, 3000, 100*time.Millisecond)
	}
}
