package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/replicas"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// A deadlocked broker serves no requests but looks idle. So once a second a walker goroutine passes through the
// locks and loops that all work depends on, and a watchdog goroutine checks that it makes progress.
//
// The watchdog counts ticks, not time, so a suspended machine or process does not count as stalled. On a busy
// machine it waits for a core as long as the walker does. For steps that may wait for the disk, disk activity
// counts as progress.

const (
	lookInterval = time.Second
	// maxLooks is how many consecutive ticks without progress mean a stall. It is longer than any step takes, and
	// short enough for a prompt restart.
	maxLooks = 10
)

// errStuck means that the broker is deadlocked.
var errStuck = errors.New("broker is stalled")

// watch detects a stalled broker.
type watch struct {
	disk   *vfs.Watched
	log    *slog.Logger
	alive  func()                         // Called on each tick unless the broker is stalled.
	at     atomic.Pointer[replicas.Probe] // The walker's current step; nil between rounds.
	passed atomic.Uint64
	stuck  atomic.Pointer[string] // The name of the stalled step.
}

// walk passes all steps again and again until ctx ends.
func (w *watch) walk(ctx context.Context, steps []replicas.Probe) {
	tick := time.NewTicker(lookInterval)
	defer tick.Stop()
	for {
		for i := range steps {
			w.at.Store(&steps[i])
			w.passed.Add(1)
			steps[i].Run(ctx)
		}
		w.at.Store(nil)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// look monitors the walker until ctx ends.
func (w *watch) look(ctx context.Context) {
	tick := time.NewTicker(lookInterval)
	defer tick.Stop()
	looks, passed, said := 0, uint64(0), false
	moved := w.diskMoves()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		at, now, disk := w.at.Load(), w.passed.Load(), moved()
		if at == nil || now != passed || at.Disk && disk {
			looks, passed = 0, now
			w.stuck.Store(nil)
		} else {
			looks++
		}
		if looks < maxLooks {
			w.alive()
			continue
		}
		w.stuck.Store(&at.Name)
		if !said {
			said = true
			w.say(at.Name)
		}
	}
}

// diskMoves returns a function that reports whether disk I/O has completed since its last call or is in progress.
func (w *watch) diskMoves() func() bool {
	before, _ := w.disk.Calls()
	return func() bool {
		ended, underWay := w.disk.Calls()
		moved := ended != before || underWay > 0
		before = ended
		return moved
	}
}

// maxStacks bounds the logged goroutine dump, which is repetitive with 10,000 connections.
const maxStacks = 1 << 20

// say logs the stalled step with a goroutine dump.
func (w *watch) say(what string) {
	stacks := make([]byte, maxStacks)
	stacks = stacks[:runtime.Stack(stacks, true)]
	w.log.Error("broker is stalled: restart it, and report this as a bug", "at", what, "goroutines", string(stacks))
}

// standsStill describes the stalled step, or returns "" if there is none.
func (w *watch) standsStill() string {
	if at := w.stuck.Load(); at != nil {
		return fmt.Sprintf("%s (%s)", errStuck, *at)
	}
	return ""
}

// await runs stop and waits for it while the disk is active. It gives up if stop makes no progress.
func (w *watch) await(stop func() error) error {
	done := make(chan error, 1)
	go func() { done <- stop() }()
	tick := time.NewTicker(lookInterval)
	defer tick.Stop()
	moved := w.diskMoves()
	for looks := 0; looks < maxLooks; looks++ {
		select {
		case err := <-done:
			return err
		case <-tick.C:
			w.alive()
			if moved() {
				looks = 0
			}
		}
	}
	w.say("stop")
	return fmt.Errorf("%w, and was not stopped cleanly", errStuck)
}
