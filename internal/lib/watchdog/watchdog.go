// Package watchdog detects a deadlocked broker, which serves no requests but looks idle. Once a second, a probe
// goroutine passes through the locks and loops that all work depends on, and a second goroutine checks that the
// probe makes progress.
//
// The watchdog counts ticks, not time, so a suspended machine or process does not count as stalled. On a busy
// machine, the checking goroutine waits for a core as long as the probe does. For steps that may wait for the disk,
// disk activity counts as progress.
package watchdog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

const (
	tickInterval = time.Second
	// maxIdleTicks is how many consecutive ticks without progress mean a stall. It is longer than any step takes, and
	// short enough for a prompt restart.
	maxIdleTicks = 10
)

// errStalled means that the broker is deadlocked.
var errStalled = errors.New("broker is stalled")

// Step is a liveness probe of a lock or loop that the node's work depends on.
type Step struct {
	Name string
	// Disk means that the step may wait for the disk. Other steps should take almost no time.
	Disk bool
	// Pass returns when the probe succeeds or ctx ends.
	Pass func(ctx context.Context)
}

// Watchdog detects a stalled broker.
type Watchdog struct {
	disk         *vfs.Watched
	log          *slog.Logger
	alive        func()
	current      atomic.Pointer[Step] // The step that Probe is in; nil between rounds.
	stepsStarted atomic.Uint64
	stalledStep  atomic.Pointer[string]
}

// New returns a Watchdog that calls alive about once a second unless the broker is stalled.
func New(disk *vfs.Watched, log *slog.Logger, alive func()) *Watchdog {
	return &Watchdog{disk: disk, log: log, alive: alive}
}

// Probe runs all steps repeatedly until ctx ends.
func (w *Watchdog) Probe(ctx context.Context, steps []Step) {
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	for {
		for i := range steps {
			w.current.Store(&steps[i])
			w.stepsStarted.Add(1)
			steps[i].Pass(ctx)
		}
		w.current.Store(nil)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// Run monitors the progress of Probe until ctx ends.
func (w *Watchdog) Run(ctx context.Context) {
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	idleTicks, passed, logged := 0, uint64(0), false
	diskActive := w.diskActivity()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		at, now, disk := w.current.Load(), w.stepsStarted.Load(), diskActive()
		if at == nil || now != passed || at.Disk && disk {
			idleTicks, passed = 0, now
			w.stalledStep.Store(nil)
		} else {
			idleTicks++
		}
		if idleTicks < maxIdleTicks {
			w.alive()
			continue
		}
		w.stalledStep.Store(&at.Name)
		if !logged {
			logged = true
			w.logStall(at.Name)
		}
	}
}

// diskActivity returns a function that reports whether disk I/O has completed since its last call or is in progress.
func (w *Watchdog) diskActivity() func() bool {
	before, _ := w.disk.Calls()
	return func() bool {
		ended, inProgress := w.disk.Calls()
		diskActive := ended != before || inProgress > 0
		before = ended
		return diskActive
	}
}

// maxStacks bounds the logged goroutine dump, which is repetitive with 10,000 connections.
const maxStacks = 1 << 20

// logStall logs the stalled step with a goroutine dump.
func (w *Watchdog) logStall(what string) {
	stacks := make([]byte, maxStacks)
	stacks = stacks[:runtime.Stack(stacks, true)]
	w.log.Error("broker is stalled: restart it, and report this as a bug", "at", what, "goroutines", string(stacks))
}

// StallReason describes the stalled step, or returns "" if there is none.
func (w *Watchdog) StallReason() string {
	if at := w.stalledStep.Load(); at != nil {
		return fmt.Sprintf("%s (%s)", errStalled, *at)
	}
	return ""
}

// AwaitStop runs stop and waits for it while the disk is active. It gives up if stop makes no progress.
func (w *Watchdog) AwaitStop(stop func() error) error {
	done := make(chan error, 1)
	go func() { done <- stop() }()
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	diskActive := w.diskActivity()
	for idleTicks := 0; idleTicks < maxIdleTicks; idleTicks++ {
		select {
		case err := <-done:
			return err
		case <-tick.C:
			w.alive()
			if diskActive() {
				idleTicks = 0
			}
		}
	}
	w.logStall("stop")
	return fmt.Errorf("%w, and was not stopped cleanly", errStalled)
}
