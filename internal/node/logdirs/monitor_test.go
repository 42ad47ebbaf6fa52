package logdirs

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// On this node, a goroutine waits for a CPU whenever it yields or returns from a system call.
func TestLackOfCPUIsNotBlamedOnTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const cpuDelay = 3 * time.Second
		var isStarved, isHung atomic.Bool
		ctx, cancel := context.WithCancel(t.Context())
		fs := vfs.Watch(vfs.NewFaulty(vfs.NewMem(), func(vfs.Op) error {
			if isHung.Load() {
				<-ctx.Done()
			} else if isStarved.Load() {
				time.Sleep(cpuDelay)
			}
			return nil
		}))
		set, err := Open(fs, slog.New(slog.DiscardHandler), "/data", []string{"/data"}, datadir.Identity{Node: 1})
		if err != nil {
			t.Fatal(err)
		}
		defer set.CloseAfterFailedStart()
		m := NewMonitor(set, fs, nil, 5*time.Second)
		m.yield = func() { time.Sleep(cpuDelay) }
		isStarved.Store(true)
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { m.Run(ctx) })

		// watch samples the disk as the pinger does, and reports whether each of the two checks has ever blamed it.
		watch := func() (stalled, hung bool) {
			for range 50 {
				m.yield()
				m.Compare()
				disks, _ := m.Sample(cpuDelay)
				stalled, hung = stalled || m.dirs[0].stalled.Load(), hung || disks[0].Hung || disks[0].Stalls > 0
			}
			return stalled, hung
		}
		if stalled, hung := watch(); stalled || hung {
			t.Errorf("a healthy disk is stalled: %v, hung: %v", stalled, hung)
		}
		isHung.Store(true)
		if stalled, hung := watch(); !stalled || !hung {
			t.Errorf("a hung disk is stalled: %v, hung: %v", stalled, hung)
		}
	})
}

func TestOnlyARelapseProlongsAStall(t *testing.T) {
	var dir datadir.Dir
	m, d := &Monitor{timeout: 5, log: slog.New(slog.DiscardHandler), changes: wake.NewSignal()}, &monitoredDir{Dir: &dir}
	tick := func(blocked int) {
		d.blocked.Store(int64(blocked))
		m.updateStalled(d)
	}
	for _, c := range []struct{ healthyBefore, want int }{{0, 2}, {relapseTicks / 2, 6}, {relapseTicks, 2}} {
		for range c.healthyBefore {
			tick(0)
		}
		for blocked := range 2 * relapseTicks {
			tick(blocked + 1)
		}
		ticks := 0
		for ; d.stalled.Load() && ticks < relapseTicks; ticks++ {
			tick(0)
		}
		if ticks != c.want {
			t.Errorf("after %d healthy ticks, a stall outlasts the hang by %d ticks, want %d", c.healthyBefore, ticks, c.want)
		}
	}
}
