package watchdog

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// gate blocks pass while the test keeps the channel full.
type gate chan struct{}

func (g gate) pass(context.Context) { g <- struct{}{}; <-g }

// A step that blocks is reported as a stall, unless it is waiting for disk I/O in progress.
func TestBlockedStepIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := make(gate, 1)
		disk := vfs.Watch(vfs.NewFaulty(vfs.NewMem(), func(vfs.Op) error { slow.pass(t.Context()); return nil }))
		var logged bytes.Buffer
		var alive atomic.Int64
		w := New(disk, slog.New(slog.NewTextHandler(&logged, nil)), func() { alive.Add(1) })
		lock, loop := make(gate, 1), make(gate, 1)
		ctx, cancel := context.WithCancel(t.Context())
		go w.Run(ctx)
		go w.Probe(ctx, []Step{{Name: "a lock", Pass: lock.pass}, {Name: "a loop", Disk: true, Pass: loop.pass}})
		after := func(d time.Duration, want string) {
			t.Helper()
			synctest.Wait()
			alive.Store(0)
			time.Sleep(d)
			synctest.Wait()
			if got := w.StallReason(); !strings.Contains(got, want) || (got == "") != (want == "") || (alive.Load() == 0) != (want != "") {
				t.Errorf("%q, want %q; alive %d times", got, want, alive.Load())
			}
		}
		after(time.Hour, "")
		lock <- struct{}{}
		after(5*time.Second, "")
		time.Sleep(10 * time.Second)
		after(time.Minute, "a lock")
		if n := strings.Count(logged.String(), "broker is stalled"); n != 1 || !strings.Contains(logged.String(), "goroutine ") {
			t.Errorf("logged %d times: %s", n, logged.String())
		}
		<-lock
		time.Sleep(5 * time.Second)
		after(time.Minute, "")

		slow <- struct{}{}
		go disk.MkdirAll("/x")
		loop <- struct{}{}
		after(time.Hour, "")
		<-slow
		time.Sleep(15 * time.Second)
		after(time.Minute, "a loop")
		<-loop
		cancel()
	})
}

// A stop may take any time while the disk is active, and is abandoned if it makes no progress.
func TestStalledStopIsAbandoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.Watch(vfs.NewMem())
		w := New(disk, slog.New(slog.DiscardHandler), func() {})
		err := w.AwaitStop(func() error {
			for range 1000 {
				time.Sleep(5 * time.Second)
				disk.MkdirAll("/x")
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
		never := make(chan error)
		began := time.Now()
		if err := w.AwaitStop(func() error { return <-never }); !errors.Is(err, errStalled) || time.Since(began) > time.Minute {
			t.Error(err, time.Since(began))
		}
		close(never)
	})
}
