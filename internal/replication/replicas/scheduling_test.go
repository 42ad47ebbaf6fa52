package replicas

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// While a large append is being written, small ones are acknowledged, and those that follow it in its partition are not.
func TestLargeAppendDoesNotHoldUpSmallOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newJournalFixture(t)
		w.write()
		var writes atomic.Int64
		release := make(chan struct{})
		w.fault = func(o vfs.Op) error {
			if o.Kind == vfs.OpWriteOut && strings.Contains(o.Path, "/x-0/") {
				writes.Add(1)
				<-release
			}
			return nil
		}
		w.mustAppend("x", 1, 100, 1)
		w.flush() // The last live write is a small one.
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { w.disks[0].io.Run(ctx) })
		w.mustAppend("x", 0, 900<<10, 1)
		synctest.Wait()
		w.mustAppend("x", 0, 100, 1)
		w.mustAppend("x", 1, 100, 1)
		synctest.Wait()
		if large, small := w.highWatermark("x", 0), w.highWatermark("x", 1); large != 1 || small != 3 {
			t.Errorf("high watermarks %d and %d, want 1 and 3", large, small)
		}
		flushed := w.disks[0].io.NextFlush()
		synctest.Wait()
		select {
		case <-flushed:
			t.Error("a waiter was notified although nothing was synced")
		default:
		}
		close(release)
		<-flushed
		if n, bytes := writes.Load(), w.DiskIO()[0].Stats[iosched.Bulk].Bytes; n < 6 || bytes < 900<<10 {
			t.Errorf("%d bytes of bulk I/O in %d writes", bytes, n)
		}
		cancel()
		running.Wait()
		w.fault = nil
		if w.powerCut(); w.highWatermark("x", 0) != 3 {
			t.Errorf("%d of 3 records survived", w.highWatermark("x", 0))
		}
	})
}

// The kernel reports a write error only once, so the sync that follows it must not acknowledge the records.
func TestFailedPacedWriteIsNotAcknowledged(t *testing.T) {
	w := newJournalFixture(t)
	w.write()
	failed := false
	w.fault = func(o vfs.Op) error {
		if o.Kind != vfs.OpWriteOut || failed {
			return nil
		}
		failed = true
		return vfs.ErrWriteback
	}
	x := w.mustPartition("x", 0)
	w.mustAppend("x", 0, 900<<10, 1)
	if w.flush(); x.Err() == nil || x.Log().SyncedEnd() != 1 {
		t.Errorf("synced up to %d, error %v", x.Log().SyncedEnd(), x.Err())
	}
}

func TestDirectoriesOnOneDeviceShareAScheduler(t *testing.T) {
	w := newFixture(t, vfs.OS{})
	w.paths = []string{t.TempDir(), t.TempDir()}
	w.start()
	if disks := w.DiskIO(); len(disks) != 1 {
		t.Errorf("%d schedulers", len(disks))
	}
}

// A node that restarts more often than a pass takes still finishes it, and reads little twice.
func TestScrubberResumesAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const bytesPerSecond, total = 10_000, 2 * 50 * 90_000 // A pass takes 15 minutes.
		mem := vfs.NewMem()
		w := newFixture(t, mem, "log.scrub.bytes.per.second=10000")
		w.start()
		w.create("x", 2, smallSegments)
		w.mustAppend("x", 0, 90_000, 50)
		w.mustAppend("x", 1, 90_000, 50)
		w.flush()
		for lives := 1; ; lives++ {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			w.scrubber.ScrubOnce(ctx)
			finished := w.ScrubStats().Passes.Load() > 0
			if cancel(); finished != (lives*5*60*bytesPerSecond > total*5/4) {
				t.Fatalf("finished: %v after %d starts", finished, lives)
			}
			if finished {
				break
			}
			w.kill()
			w.fs = mem.KillClone()
			mem = w.fs.(*vfs.Mem)
			w.start()
		}
		if !w.scrubber.ScrubOnce(t.Context()) {
			t.Error("the next pass would skip what this one has read")
		}
	})
}
