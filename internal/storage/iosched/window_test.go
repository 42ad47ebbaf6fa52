package iosched

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

// windowTest has streams that take all that they get, and no logs.
type windowTest struct {
	*simulation
	liveWanted    bool
	liveLatencies []time.Duration
	bytes         [Classes]int64
}

func newWindowTest(t *testing.T, disk diskModel, seed uint64) *windowTest {
	disk.opsPerSecond = math.Inf(1) // The window counts only bytes.
	w := &windowTest{simulation: newSimulation(disk, seed)}
	t.Cleanup(w.close)
	return w
}

// startLive begins small writes, one at a time as the journal's.
func (w *windowTest) startLive() {
	const bytes = 8 << 10
	w.liveWanted = true
	w.loop(func() {
		if began := w.clock; w.liveWanted {
			w.transfer(bytes)
			w.ObserveLive(bytes, w.clock-began)
			w.liveLatencies = append(w.liveLatencies, w.clock-began)
		}
		w.sleep(time.Duration(w.rng.Int64N(int64(2 * time.Millisecond))))
	})
}

func (w *windowTest) startStream(c Class) {
	r := &Request{Class: c}
	w.loop(func() {
		w.transfer(w.turn(r, MaxWindow))
		w.bytes[c] += r.Granted
	})
}

// run advances the time, and resets the figures first.
func (w *windowTest) run(d time.Duration) {
	w.liveLatencies, w.bytes = nil, [Classes]int64{}
	w.advance(d)
}

func (w *windowTest) liveQuantile(percent int) time.Duration {
	return quantile(w.liveLatencies, 10*percent)
}

// share returns the part of the disk's bandwidth that a class got in a run.
func (w *windowTest) share(c Class, d time.Duration) float64 {
	return float64(w.bytes[c]) / d.Seconds() / w.disk.bytesPerSecond
}

func eachDisk(t *testing.T, test func(t *testing.T, w *windowTest)) {
	for seed := range seeds.Each(t, 3) {
		for _, disk := range diskModels {
			t.Run(fmt.Sprint(disk.name, "/", seed), func(t *testing.T) { test(t, newWindowTest(t, disk, seed)) })
		}
	}
}

const runTime = 5 * time.Second

// Beside a reader that would fill the queue, live writes take little longer than alone, and the reader keeps most of the disk.
// No disk is described to the policy.
func TestLiveWritesStayFastBesideAReader(t *testing.T) {
	eachDisk(t, func(t *testing.T, w *windowTest) {
		w.startLive()
		w.run(runTime)
		p50, p99 := w.liveQuantile(50), w.liveQuantile(99)
		w.startStream(Cold)
		w.run(runTime)
		piece := time.Duration(Piece / w.disk.bytesPerSecond * float64(time.Second)) // What is being transferred cannot be overtaken.
		t.Logf("p50 %v to %v, p99 %v to %v, %.2f of the disk", p50, w.liveQuantile(50), p99, w.liveQuantile(99), w.share(Cold, runTime))
		if w.liveQuantile(50) > p50*3/2+piece+jitter || w.liveQuantile(99) > 2*(p99+piece+jitter) {
			t.Error("live writes are too slow")
		}
		if w.share(Cold, runTime) < 0.6 {
			t.Error("the reader is too slow")
		}
	})
}

func TestIdleDiskGoesEntirelyToAnyClass(t *testing.T) {
	eachDisk(t, func(t *testing.T, w *windowTest) {
		w.startLive()
		w.startStream(Background)
		w.run(time.Second)
		w.liveWanted = false
		w.run(memory)
		if w.run(runTime); w.share(Background, runTime) < 0.95 {
			t.Errorf("%.2f of the disk", w.share(Background, runTime))
		}
	})
}

// A class gets no more for having many streams, or for having been idle.
func TestClassesShareTheDiskByWeight(t *testing.T) {
	w := newWindowTest(t, diskModels[0], 1)
	w.startLive()
	w.startStream(Background)
	w.run(runTime)
	w.startStream(Bulk)
	w.startStream(CatchUp)
	for range 20 {
		w.startStream(Cold)
	}
	w.run(runTime)
	for c, weight := range map[Class]float64{Bulk: 8, CatchUp: 6, Cold: 2} {
		if got := float64(w.bytes[c]) / float64(w.bytes[Background]); got < 0.8*weight || got > 1.2*weight {
			t.Errorf("%v got %.1f times as much as background work, want %v", c, got, weight)
		}
	}
}

// A cloud volume becomes slower when its burst credits are spent.
func TestWindowFollowsADiskThatSlowsDown(t *testing.T) {
	w := newWindowTest(t, diskModels[1], 1)
	w.startLive()
	w.startStream(Cold)
	w.run(runTime)
	w.disk = diskModels[0]
	w.run(time.Second / 10)
	if w.run(runTime); w.liveQuantile(99) > 4*time.Millisecond {
		t.Errorf("p99 %v with a window of %d", w.liveQuantile(99), w.Window())
	}
}

// Slow writes at the start must not pass for the disk's usual latency. One is ignored, and many are corrected by a later probe.
func TestSlowStartDoesNotOpenTheWindowForGood(t *testing.T) {
	for slowWrites, recovery := range map[int]time.Duration{1: 0, 20: 3 * runTime} {
		w := newWindowTest(t, diskModels[0], 1)
		for range slowWrites {
			w.ObserveLive(8<<10, 200*time.Millisecond)
		}
		w.startLive()
		w.startStream(Cold)
		w.run(recovery)
		if w.run(runTime); w.liveQuantile(99) > 4*time.Millisecond {
			t.Errorf("after %d slow writes: p99 %v with a window of %d", slowWrites, w.liveQuantile(99), w.Window())
		}
	}
}

// Live writes that happen to find a gap say nothing about a saturated disk, but the other requests do.
func TestWindowDoesNotGrowOnASaturatedDisk(t *testing.T) {
	m := Queue{Policy: Policy{now: start}}
	for range 100 {
		m.ObserveLive(8<<10, time.Millisecond)
		m.Submit(&Request{Class: Bulk, Want: MaxWindow})
		r := m.Admit()
		m.now = m.now.Add(time.Duration(r.Granted) * time.Millisecond / Piece)
		m.Finish(r)
		if window := m.Window(); window > 2*Piece {
			t.Fatalf("the window has grown to %d bytes, although one piece saturates the disk", window)
		}
	}
}

func TestIdleDiskDoesNotSplitRequestsOfHalfItsWindow(t *testing.T) {
	m := Queue{Policy: Policy{now: start}}
	requests := []*Request{{Class: Cold, Want: Piece}, {Class: Cold, Want: MaxWindow / 2}, {Class: Cold, Want: MaxWindow / 2}}
	for _, r := range requests {
		m.Submit(r)
		m.Admit()
	}
	m.Finish(requests[0])
	if r := m.Admit(); r != requests[2] || r.Granted != r.Want {
		t.Errorf("the last request got %d bytes, want all once there is room", requests[2].Granted)
	}
}

// An unsynced append that needs the disk finds a short queue, and a reader still keeps most of the disk.
func TestQueueIsShortBesideUnsyncedAppends(t *testing.T) {
	eachDisk(t, func(t *testing.T, w *windowTest) {
		var longest time.Duration
		w.loop(func() {
			w.lastUnsynced, longest = w.now, max(longest, w.busyUntil-w.clock)
			w.sleep(time.Millisecond)
		})
		w.startStream(Cold)
		w.startStream(Cold)
		w.run(time.Second)
		if share := w.share(Cold, time.Second); longest > 2*maxTurn || share < 0.6 {
			t.Errorf("the queue took up to %v, and the reader got %.2f of the disk", longest, share)
		}
	})
}
