package disk_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// run runs the disk until stop is called or the test ends. It closes stopped when Run has returned.
func (w *fixture) run() (stop func(), stopped <-chan struct{}) {
	ctx, cancel := context.WithCancel(w.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.Disk.Run(ctx)
	}()
	w.t.Cleanup(func() { <-done })
	synctest.Wait()
	return cancel, done
}

// stall blocks one kind of operation on the files of x-0 until release is called, and counts those operations.
func (w *fixture) stall(kind vfs.OpKind) (release func(), count *atomic.Int64) {
	released, count := make(chan struct{}), new(atomic.Int64)
	w.Fault = func(o vfs.Op) error {
		if o.Kind == kind && strings.Contains(o.Path, "/x-0/") {
			count.Add(1)
			<-released
		}
		return nil
	}
	return sync.OnceFunc(func() { close(released) }), count
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestRunSyncsEachAppendWithoutATimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, x := newFixture(t, 1)
		w.run()
		for _, bytes := range []int{smallAppend, largeAppend, smallAppend} {
			w.Append(bytes, x...)
			synctest.Wait()
			w.expectDurable(x[0].End())
		}
		flushed := w.Disk.NextFlush()
		if synctest.Wait(); !isClosed(flushed) {
			t.Error("an idle flusher leaves a waiter waiting")
		}
		_, heartbeat := w.Disk.Liveness()
		<-heartbeat
	})
}

// While a large append is being written, small ones are acknowledged, and those that follow it in its partition are not. The
// lane's sync covers an append that arrives during the write. One that arrives during the sync needs another.
func TestLargeAppendDoesNotHoldUpSmallOnes(t *testing.T) {
	for _, stalled := range []vfs.OpKind{vfs.OpWriteOut, vfs.OpSync} {
		synctest.Test(t, func(t *testing.T) {
			w, x := newFixture(t, 2)
			w.Append(smallAppend, x[0], x[1], x[1])
			w.Disk.Flush()
			release, count := w.stall(stalled)
			defer release()
			w.run()
			w.Append(900<<10, x[0])
			synctest.Wait()
			w.Append(smallAppend, x...)
			if synctest.Wait(); acknowledged(x[0]) != 1 || acknowledged(x[1]) != 3 {
				t.Errorf("%s: high watermarks %d and %d, want 1 and 3", stalled, acknowledged(x[0]), acknowledged(x[1]))
			}
			flushed := w.Disk.NextFlush()
			if synctest.Wait(); isClosed(flushed) {
				t.Error("a waiter was notified although nothing was synced")
			}
			release()
			<-flushed
			synctest.Wait()
			if n, bytes := count.Load(), w.Device.Stats()[iosched.Bulk].Bytes; stalled == vfs.OpWriteOut && n < 6 || bytes < 900<<10 {
				t.Errorf("%d bytes of bulk I/O in %d operations of kind %s", bytes, n, stalled)
			}
			w.expectDurable(3)
		})
	}
}

// The stalled lane holds the shutdown after the flusher's loop has ended, so only the last flush can sync the later appends.
func TestRunFlushesOnceMoreAtShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, x := newFixture(t, 3)
		release, _ := w.stall(vfs.OpSync)
		defer release()
		stop, stopped := w.run()
		w.Append(largeAppend, x[0])
		synctest.Wait()
		stop()
		if synctest.Wait(); isClosed(stopped) {
			t.Error("Run returned during a lane's sync")
		}
		w.Append(smallAppend, x[1])
		w.Append(largeAppend, x[2])
		release()
		<-stopped
		w.expectDurable(1)
	})
}
