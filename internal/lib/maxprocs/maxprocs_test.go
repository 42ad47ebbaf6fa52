package maxprocs

import (
	"fmt"
	"testing"
	"testing/fstest"
	"time"
)

func TestProcessorsFollowTheCores(t *testing.T) {
	g := governor{most: 64, current: 64}
	f := func(event string, busyGoroutines, cores float64, intervals, want int) {
		t.Helper()
		for range intervals {
			threads := min(busyGoroutines, float64(g.current))
			g.observe(load{running: min(threads, cores), waiting: max(threads-cores, 0)})
		}
		if g.current != want {
			t.Errorf("%s: %d processors, want %d", event, g.current, want)
		}
	}
	f("an overload on a free host", 2000, 64, 100, 64)
	f("a neighbor takes half", 2000, 32, 100, 64)
	f("a light load on a busy host", 2, 0.5, 100, 64)
	f("an overload on one core", 2000, 1, 1, 2)
	f("it lasts", 2000, 1, 2*calmIntervals, 2)
	f("eight cores become free", 2000, 8, 3, 16)
	f("that lasts", 2000, 8, 100, 16)
	f("a pause", 0, 8, 10, 16)
	f("the overload is over", 0, 8, calmIntervals, 64)
}

func TestSampler(t *testing.T) {
	proc, now := fstest.MapFS{}, time.Now()
	s := sampler{proc: proc}
	f := func(ticks, threads int, ran, waited time.Duration, want load) {
		t.Helper()
		proc["stat"] = &fstest.MapFile{Data: fmt.Appendf(nil, "7 (a) b) S 1 7 7 0 -1 4194304 90 0 0 0 %d %[1]d 0 0 20\n", ticks)}
		for i := range threads {
			proc[fmt.Sprintf("task/%d/schedstat", i)] = &fstest.MapFile{Data: fmt.Appendf(nil, "%d %d 5\n", ran, waited)}
		}
		now = now.Add(time.Second)
		if got := s.sample(now); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	f(50, 4, time.Second, time.Second, load{})
	f(100, 5, 1250*time.Millisecond, 1750*time.Millisecond, load{running: 1, waiting: 3})
	f(100, 5, 1250*time.Millisecond, 2*time.Second, load{})
}
