package replicas

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// timedDisk is a node in virtual time whose journal writes take as long as the test says.
type timedDisk struct {
	*journalFixture
	latency, canaryReads atomic.Int64
}

func newTimedDisk(t *testing.T) *timedDisk {
	w := &timedDisk{journalFixture: &journalFixture{fixture: newFixture(t, nil)}}
	w.optionHooks = append(w.optionHooks, func(o *Options) { o.Now = time.Now })
	w.fault = func(o vfs.Op) error {
		switch {
		case o.Kind == vfs.OpSync && strings.Contains(o.Path, "barnabas-journal"):
			time.Sleep(time.Duration(w.latency.Load()))
		case o.Matches(vfs.OpRead, datadir.MetaFile):
			w.canaryReads.Add(1)
		}
		return nil
	}
	w.startOn(vfs.NewMem())
	w.create("x", 1)
	return w
}

// runTasks starts the goroutines that the node asks for, until the test ends.
func (w *timedDisk) runTasks() {
	var running sync.WaitGroup
	running.Go(func() { w.tasks.run(w.t.Context(), &running) })
	w.t.Cleanup(running.Wait)
}

func (w *timedDisk) writeTaking(latency time.Duration, times int) {
	w.latency.Store(int64(latency))
	for range times {
		w.pass(0) // The flusher must find a journal file.
		w.mustAppend("x", 0, 100, 1)
		w.flush()
	}
}

func TestCanaryReadsFromABurstUntilProducersStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTimedDisk(t)
		w.runTasks()
		expect := func(what string, want int64, do func()) {
			t.Helper()
			w.canaryReads.Store(0)
			do()
			if got := w.canaryReads.Load(); got < want*9/10 || got > want*11/10 {
				t.Errorf("%s: %d reads, want %d", what, got, want)
			}
		}
		const perSecond = int64(time.Second / iosched.CanaryInterval)
		writeForASecond := func() { w.writeTaking(5*time.Millisecond, 200) }
		expect("before a burst", 0, writeForASecond)
		w.writeTaking(50*time.Millisecond, 2)
		expect("after a burst", perSecond, writeForASecond)
		expect("in the minute after the last write", perSecond, func() { time.Sleep(time.Minute) })
		expect("when producers return", perSecond, writeForASecond)
	})
}

// Followers fetch ahead, and recovery points are rationed, only on a slow disk.
func TestDiskThatSlowsDownCountsAsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTimedDisk(t)
		for i, step := range []struct {
			latency  time.Duration
			times    int
			wantFast bool
		}{
			{fastWrite, 100, false},
			{fastWrite / 2, 1, true},
			{2 * fastWrite, 100, false},
		} {
			if w.writeTaking(step.latency, step.times); (fetcherHost{}).FetchesAhead(w.mustPartition("x", 0), 0) == step.wantFast {
				t.Errorf("step %d: want fast=%v", i, step.wantFast)
			}
		}
	})
}

// The kernel would write all this data at once when it expires, however the node paces its own writes.
func TestKernelIsLeftLittleToWriteBesideLiveWrites(t *testing.T) {
	for latency, isSlow := range map[time.Duration]bool{fastWrite / 2: false, 5 * time.Millisecond: true} {
		synctest.Test(t, func(t *testing.T) {
			w := newTimedDisk(t)
			w.create("unsynced", 1, "durability=os")
			w.create("many", maxFrequentRecoveryPoints)
			w.runTasks()
			w.mustAppend("unsynced", 0, 100_000, 10)
			for range 10 {
				w.writeTaking(latency, 1)
				w.mustAppend("x", 0, 20_000, 1)
			}
			for i := range int32(maxFrequentRecoveryPoints) {
				w.mustAppend("many", i, 100, 1)
			}
			w.writeTaking(latency, 1)
			time.Sleep(2 * time.Second) // The journal has stopped growing.
			w.writeTaking(latency, 1)
			before := w.DiskIO()[0].Stats
			w.disks[0].io.Tick()
			synctest.Wait()
			after := w.DiskIO()[0].Stats
			for class, want := range map[iosched.Class]int64{iosched.Bulk: 1_000_000, iosched.Background: 200_000} {
				if got := after[class].Bytes - before[class].Bytes; isSlow && (got < want || got > want*11/10) || !isSlow && got > 0 {
					t.Errorf("%v per write: %d bytes of %v I/O", latency, got, class)
				}
			}
			if w.disks[0].device.Policy().WantsCanary() != isSlow {
				t.Errorf("%v per write: want a canary: %v", latency, isSlow)
			}
		})
	}
}
