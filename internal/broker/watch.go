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

// A broker whose goroutines wait for each other answers nobody, and looks idle. So
// one goroutine walks through the locks and loops that all work needs, once a second,
// and another one looks whether it gets on.
//
// Looks are counted, not time: a laptop that slept, or a process that was stopped, had
// no looks. On a busy machine who looks has to wait for a core as long as who walks.
// Where the disk may be waited for, it is an excuse that the disk does something.

const (
	lookInterval = time.Second
	// maxLooks is how many looks in a row may find the walk where it was: more than any
	// of these steps takes, and little for who waits for a restart.
	maxLooks = 10
)

// errStuck says that the broker waits for itself.
var errStuck = errors.New("broker is stalled")

// watch knows whether the broker gets on.
type watch struct {
	disk   *vfs.Watched
	log    *slog.Logger
	alive  func()                        // Called at each look, unless the broker stands still.
	at     atomic.Pointer[replicas.Step] // Where the walk is; nil while it rests.
	passed atomic.Uint64
	stuck  atomic.Pointer[string] // What stands still.
}

// walk passes all steps again and again until ctx ends.
func (w *watch) walk(ctx context.Context, steps []replicas.Step) {
	tick := time.NewTicker(lookInterval)
	defer tick.Stop()
	for {
		for i := range steps {
			w.at.Store(&steps[i])
			w.passed.Add(1)
			steps[i].Pass(ctx)
		}
		w.at.Store(nil)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// look watches the walk until ctx ends.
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

// diskMoves returns what reports whether the disk has done something since the last
// call, or is at it.
func (w *watch) diskMoves() func() bool {
	before, _ := w.disk.Calls()
	return func() bool {
		ended, underWay := w.disk.Calls()
		moved := ended != before || underWay > 0
		before = ended
		return moved
	}
}

// maxStacks is how much of the goroutines is logged: those of 10,000 connections
// say the same again and again.
const maxStacks = 1 << 20

// say logs what stands still, with what all goroutines do.
func (w *watch) say(what string) {
	stacks := make([]byte, maxStacks)
	stacks = stacks[:runtime.Stack(stacks, true)]
	w.log.Error("broker is stalled: restart it, and report this as a bug", "at", what, "goroutines", string(stacks))
}

// standsStill names what nobody gets through, "" if all is well.
func (w *watch) standsStill() string {
	if at := w.stuck.Load(); at != nil {
		return fmt.Sprintf("%s (%s)", errStuck, *at)
	}
	return ""
}

// await waits for the end of a stop, but not for one that does not get on: it may take
// long as long as the disk does something.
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
