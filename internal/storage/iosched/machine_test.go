package iosched

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

// diskModel transfers the bytes of its operations in order. Their latencies overlap, and vary by a fifth.
type diskModel struct {
	name           string
	bytesPerSecond float64
	latency        time.Duration
}

var diskModels = []diskModel{
	{"baseline cloud volume", 125e6, time.Millisecond},
	{"fast cloud volume", 1e9, time.Millisecond},
	{"local SSD", 3e9, 100 * time.Microsecond},
	{"network disk", 100e6, 4 * time.Millisecond},
}

// world runs a machine against a model of a disk, in virtual time.
type world struct {
	machine
	disk           diskModel
	rng            *rand.Rand
	now, busyUntil time.Time
	events         []event

	liveWanted    bool
	liveLatencies []time.Duration
	bytes         [Classes]int64
}

type event struct {
	at time.Time
	do func()
}

func newWorld(disk diskModel, seed uint64) *world {
	return &world{disk: disk, rng: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1e9, 0)}
}

func (w *world) after(d time.Duration, do func()) {
	w.events = append(w.events, event{w.now.Add(d), do})
}

// transfer gives the disk an operation.
func (w *world) transfer(bytes int64, done func()) {
	if w.busyUntil.Before(w.now) {
		w.busyUntil = w.now
	}
	queued := w.busyUntil.Sub(w.now)
	own := time.Duration(float64(bytes) / w.disk.bytesPerSecond * float64(time.Second))
	w.busyUntil = w.busyUntil.Add(own)
	w.after(queued+max(own, time.Duration(float64(w.disk.latency)*(1+w.rng.Float64()/5))), done)
}

// startLive begins small writes, one at a time as the journal's.
func (w *world) startLive() {
	const bytes = 8 << 10
	w.liveWanted = true
	var write func()
	write = func() {
		began := w.now
		w.transfer(bytes, func() {
			w.observeLive(w.now, bytes, w.now.Sub(began))
			if w.liveLatencies = append(w.liveLatencies, w.now.Sub(began)); w.liveWanted {
				w.after(time.Duration(w.rng.Int64N(int64(2*time.Millisecond))), write)
			}
		})
	}
	write()
}

// startStream begins work of a class that takes all that it gets.
func (w *world) startStream(c Class) { w.submit(&request{class: c, want: 2 << 20}) }

// run advances the time, and resets the figures first.
func (w *world) run(d time.Duration) {
	w.liveLatencies, w.bytes = nil, [Classes]int64{}
	for end := w.now.Add(d); w.now.Before(end); {
		for r := w.admit(w.now); r != nil; r = w.admit(w.now) {
			w.transfer(r.granted, func() {
				w.bytes[r.class] += r.granted
				w.observeTurn(w.now, r)
				w.finish(r)
				w.submit(r)
			})
		}
		slices.SortStableFunc(w.events, func(a, b event) int { return a.at.Compare(b.at) })
		next := w.events[0]
		w.events, w.now = w.events[1:], next.at
		next.do()
	}
}

func (w *world) liveQuantile(percent int) time.Duration {
	slices.SortFunc(w.liveLatencies, cmp.Compare)
	return w.liveLatencies[len(w.liveLatencies)*percent/100]
}

// share returns the part of the disk's bandwidth that a class got in a run.
func (w *world) share(c Class, d time.Duration) float64 {
	return float64(w.bytes[c]) / d.Seconds() / w.disk.bytesPerSecond
}

func eachWorld(t *testing.T, test func(t *testing.T, w *world)) {
	for seed := range seeds.Each(t, 3) {
		for _, disk := range diskModels {
			t.Run(fmt.Sprint(disk.name, "/", seed), func(t *testing.T) { test(t, newWorld(disk, seed)) })
		}
	}
}

const runTime = 5 * time.Second

// Beside a reader that would fill the queue, live writes take little longer than alone, and the reader keeps most of the disk.
// No disk is described to the machine.
func TestLiveWritesStayFastBesideAReader(t *testing.T) {
	eachWorld(t, func(t *testing.T, w *world) {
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
	eachWorld(t, func(t *testing.T, w *world) {
		w.startLive()
		w.startStream(Background)
		w.run(time.Second)
		w.liveWanted = false
		w.run(liveMemory)
		if w.run(runTime); w.share(Background, runTime) < 0.95 {
			t.Errorf("%.2f of the disk", w.share(Background, runTime))
		}
	})
}

// A class gets no more for having many streams, or for having been idle.
func TestClassesShareTheDiskByWeight(t *testing.T) {
	w := newWorld(diskModels[0], 1)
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
	w := newWorld(diskModels[1], 1)
	w.startLive()
	w.startStream(Cold)
	w.run(runTime)
	w.disk = diskModels[0]
	w.run(time.Second / 10)
	if w.run(runTime); w.liveQuantile(99) > 4*time.Millisecond {
		t.Errorf("p99 %v with a window of %d", w.liveQuantile(99), w.window(w.now))
	}
}

// Slow writes at the start must not pass for the disk's usual latency. One is ignored, and many are corrected by a later probe.
func TestSlowStartDoesNotOpenTheWindowForGood(t *testing.T) {
	for slowWrites, recovery := range map[int]time.Duration{1: 0, 20: 3 * runTime} {
		w := newWorld(diskModels[0], 1)
		for range slowWrites {
			w.observeLive(w.now, 8<<10, 200*time.Millisecond)
		}
		w.startLive()
		w.startStream(Cold)
		w.run(recovery)
		if w.run(runTime); w.liveQuantile(99) > 4*time.Millisecond {
			t.Errorf("after %d slow writes: p99 %v with a window of %d", slowWrites, w.liveQuantile(99), w.window(w.now))
		}
	}
}

// Live writes that happen to find a gap say nothing about a saturated disk, but the other requests do.
func TestWindowDoesNotGrowOnASaturatedDisk(t *testing.T) {
	var m machine
	now := time.Unix(1e9, 0)
	for range 100 {
		m.observeLive(now, 8<<10, time.Millisecond)
		m.submit(&request{class: Bulk, want: MaxWindow})
		r := m.admit(now)
		now = now.Add(time.Duration(r.granted) * time.Millisecond / Piece)
		m.observeTurn(now, r)
		m.finish(r)
		if window := m.window(now); window > 2*Piece {
			t.Fatalf("the window has grown to %d bytes, although one piece saturates the disk", window)
		}
	}
}

func TestIdleDiskDoesNotSplitRequestsOfHalfItsWindow(t *testing.T) {
	var m machine
	now := time.Unix(1e9, 0)
	requests := []*request{{class: Cold, want: Piece}, {class: Cold, want: MaxWindow / 2}, {class: Cold, want: MaxWindow / 2}}
	for _, r := range requests {
		m.submit(r)
		m.admit(now)
	}
	m.finish(requests[0])
	if r := m.admit(now); r != requests[2] || r.granted != r.want {
		t.Errorf("the last request got %d bytes, want all once there is room", requests[2].granted)
	}
}

// An unsynced append that needs the disk finds a short queue, and a reader still keeps most of the disk.
func TestQueueIsShortBesideUnsyncedAppends(t *testing.T) {
	eachWorld(t, func(t *testing.T, w *world) {
		var longest time.Duration
		var appendRecord func()
		appendRecord = func() {
			w.lastUnsynced, longest = w.now, max(longest, w.busyUntil.Sub(w.now))
			w.after(time.Millisecond, appendRecord)
		}
		appendRecord()
		w.startStream(Cold)
		w.startStream(Cold)
		w.run(time.Second)
		if share := w.share(Cold, time.Second); longest > 2*maxTurn || share < 0.6 {
			t.Errorf("the queue took up to %v, and the reader got %.2f of the disk", longest, share)
		}
	})
}
