package broker

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/replicas"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// gate lets nobody through while it is shut.
type gate chan struct{}

func (g gate) pass(context.Context) { g <- struct{}{}; <-g }

// The watch is heard when somebody waits for ever, and not when it is for the disk.
func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := make(gate, 1)
		disk := vfs.Watch(vfs.NewFaulty(vfs.NewMem(), func(vfs.Op) error { slow.pass(t.Context()); return nil }))
		var said bytes.Buffer
		var alive atomic.Int64
		w := &watch{disk: disk, log: slog.New(slog.NewTextHandler(&said, nil)), alive: func() { alive.Add(1) }}
		lock, loop := make(gate, 1), make(gate, 1)
		ctx, cancel := context.WithCancel(t.Context())
		go w.look(ctx)
		go w.walk(ctx, []replicas.Probe{{Name: "a lock", Run: lock.pass}, {Name: "a loop", Disk: true, Run: loop.pass}})
		after := func(d time.Duration, want string) {
			t.Helper()
			synctest.Wait()
			alive.Store(0)
			time.Sleep(d)
			synctest.Wait()
			if got := w.standsStill(); !strings.Contains(got, want) || (got == "") != (want == "") || (alive.Load() == 0) != (want != "") {
				t.Errorf("%q, want %q; alive %d times", got, want, alive.Load())
			}
		}
		after(time.Hour, "")
		lock <- struct{}{}
		after(5*time.Second, "")
		time.Sleep(10 * time.Second)
		after(time.Minute, "a lock")
		if n := strings.Count(said.String(), "broker is stalled"); n != 1 || !strings.Contains(said.String(), "goroutine ") {
			t.Errorf("said %d times: %s", n, said.String())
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

// A stop may take long while the disk does something, and is given up when nothing
// happens.
func TestStopIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.Watch(vfs.NewMem())
		w := &watch{disk: disk, log: slog.New(slog.DiscardHandler), alive: func() {}}
		err := w.await(func() error {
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
		if err := w.await(func() error { return <-never }); !errors.Is(err, errStuck) || time.Since(began) > time.Minute {
			t.Error(err, time.Since(began))
		}
		close(never)
	})
}

func TestLive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := mustStart(t, vfs.NewMem())
		f := func(page string, code int, want string) {
			t.Helper()
			r := httptest.NewRecorder()
			b.pages().ServeHTTP(r, httptest.NewRequest(http.MethodGet, page, nil))
			if r.Code != code || !strings.Contains(r.Body.String(), want) {
				t.Errorf("%s: %d %s", page, r.Code, r.Body)
			}
		}
		time.Sleep(time.Hour)
		f("/live", http.StatusOK, "live")
		f("/ready", http.StatusOK, "ready")
		b.watch.stuck.Store(new("lock: partitions"))
		f("/live", http.StatusServiceUnavailable, "lock: partitions")
		f("/ready", http.StatusServiceUnavailable, "lock: partitions")
		if err := b.Stop(); err != nil {
			t.Error(err)
		}
	})
}
