package iosched

import (
	"slices"
	"time"
)

const (
	// Piece is the smallest window. A cloud volume transfers that many bytes in about the time that any operation takes, so
	// one piece at a time nearly saturates it without forming a queue. Smaller operations are charged as much.
	Piece = 128 << 10
	// MaxWindow is twice what the fastest volumes need in flight: 4 GB/s for 0.5 ms.
	MaxWindow = 4 << 20
	// liveMemory is how long a disk counts as having live I/O after a live write. A producer that sends a few records a
	// second expects the same latency as a busy one.
	liveMemory = time.Second
	// pauseMemory is how long the producers of a disk may only be waiting for a failover.
	pauseMemory = 15 * time.Second
	// jitter is a delay of live writes that is always tolerated. On a local SSD it is less than the network adds.
	jitter = 100 * time.Microsecond
	// pageBytes divides every partial grant, so that consecutive pieces of a file share no page.
	pageBytes = 4096
	// A probe keeps the window at its smallest for probeSamples live writes. There is one at the start, and another after
	// probeInterval writes beside a larger window, which say nothing about the usual latency. Otherwise an estimate that is too
	// high would open the window, and never be corrected.
	probeSamples  = 5
	probeInterval = 256
	// maxTurn is how long a request should take beside unsynced appends. They wait for the disk's queue only now and then, when
	// the file system needs its metadata, and report no latency. minUnsyncedWindow keeps even a slow disk busy.
	maxTurn           = 5 * time.Millisecond
	minUnsyncedWindow = 2 * Piece
)

// request asks to read or write up to want bytes.
type request struct {
	class Class
	want  int64
	// granted is 0 until the request is admitted.
	granted    int64
	admittedAt time.Time
}

// charge returns how much of the window an admitted request takes.
func (r *request) charge() int64 { return max(r.granted, Piece) }

// machine holds the queues and the window of one disk.
type machine struct {
	queues [Classes][]*request
	// startAt is the virtual time at which each class's next request starts, relative to the last one that was admitted.
	startAt  [Classes]int64
	inFlight int64

	// liveWindow is the window while there is live I/O.
	liveWindow int64
	// usualLatency estimates the median latency of live writes that had no more than the smallest window beside them.
	// usualTurn is the same for the requests of the other classes.
	usualLatency, usualTurn time.Duration
	lastLive                time.Time
	lastLiveBytes           int64
	// untilProbe counts down to the next probe, and is 0 during one. probed are the latencies that it has seen.
	untilProbe int
	probed     []time.Duration
	// Since the last live write: peak is the most bytes in flight, and limited is set if the window held a request back.
	// saturated is set if a request was slow. The disk's bandwidth was then the limit, so a larger window only lengthens its queue.
	peak               int64
	limited, saturated bool

	// unsyncedWindow is the window while there are unsynced appends but no live I/O.
	unsyncedWindow int64
	lastUnsynced   time.Time
	// lastCold is when the last Cold request was admitted.
	lastCold time.Time

	bursts bursts
}

// catchUpYieldsFor returns how much longer replicas that catch up should hold back for producers. Beside a backfill they do
// not pause for unsynced appends, because the backfill would take whatever they leave, and redundancy comes first.
func (m *machine) catchUpYieldsFor(now time.Time) time.Duration {
	if remembered(m.lastCold, now) > 0 {
		return m.liveFor(now)
	}
	return max(m.liveFor(now), remembered(m.lastUnsynced, now))
}

// liveFor returns how much longer the disk counts as having live I/O.
func (m *machine) liveFor(now time.Time) time.Duration { return remembered(m.lastLive, now) }

// remembered returns what is left of liveMemory after an event, or 0 if there was none.
func remembered(at, now time.Time) time.Duration {
	if at.IsZero() {
		return 0
	}
	return max(0, liveMemory-now.Sub(at).Abs())
}

// minWindow grows with the live writes, because a write that is large itself hardly notices a queue of its own size, and
// would otherwise leave the other classes almost nothing.
func (m *machine) minWindow() int64 { return min(max(Piece, 2*m.lastLiveBytes), MaxWindow) }

func (m *machine) window(now time.Time) int64 {
	switch isLive := m.liveFor(now) > 0; {
	case !isLive && remembered(m.lastUnsynced, now) > 0:
		return max(m.unsyncedWindow, minUnsyncedWindow)
	case !isLive:
		return MaxWindow
	case m.untilProbe == 0:
		return m.minWindow()
	}
	return max(m.liveWindow, m.minWindow())
}

// observeLive adapts the window to a live write that has just completed.
func (m *machine) observeLive(now time.Time, bytes int64, took time.Duration) {
	m.bursts.observe(now, bytes, took, m.usualLatency)
	undisturbed, probing := m.peak <= m.minWindow(), m.untilProbe == 0
	if undisturbed {
		m.usualLatency = towardMedian(m.usualLatency, took)
	} else if !probing {
		m.untilProbe--
	}
	switch {
	case probing && undisturbed:
		m.probe(took)
	case !undisturbed && (m.saturated || isSlow(took, m.usualLatency)):
		m.liveWindow -= m.liveWindow / 4
	case m.limited && !probing:
		m.liveWindow += m.liveWindow / 8
	}
	m.liveWindow = min(max(m.liveWindow, Piece), MaxWindow)
	m.lastLive, m.lastLiveBytes, m.peak, m.limited, m.saturated = now, bytes, m.inFlight, false, false
}

// isSlow reports whether an operation took over 40% longer than usual.
func isSlow(took, usual time.Duration) bool { return took > usual+usual*2/5+jitter }

// towardMedian moves an estimate a fixed step toward a sample. An average would follow the rare very slow write, and the
// window would then grow just when the disk is in trouble.
func towardMedian(estimate, sample time.Duration) time.Duration {
	step := estimate / 16
	if step == 0 {
		return sample
	}
	return min(max(sample, estimate-step), estimate+step)
}

// probe adds a sample, and ends the probe with the last. It only lowers the estimate: one that is too low closes the window,
// and later samples then raise it.
func (m *machine) probe(took time.Duration) {
	if m.probed = append(m.probed, took); len(m.probed) == probeSamples {
		slices.Sort(m.probed)
		m.usualLatency = min(m.usualLatency, m.probed[probeSamples/2])
		m.probed, m.untilProbe = m.probed[:0], probeInterval
	}
}

// observeTurn learns from a request that has just completed, if it was admitted.
func (m *machine) observeTurn(now time.Time, r *request) {
	if r.granted == 0 {
		return
	}
	took := now.Sub(r.admittedAt)
	if m.peak <= m.minWindow() {
		m.usualTurn = towardMedian(m.usualTurn, took)
	} else if isSlow(took, max(m.usualTurn, m.usualLatency)) {
		m.saturated = true
	}
	if took > maxTurn {
		m.unsyncedWindow -= m.unsyncedWindow / 4
	} else {
		m.unsyncedWindow += m.unsyncedWindow / 8
	}
	m.unsyncedWindow = min(max(m.unsyncedWindow, minUnsyncedWindow), MaxWindow)
}

func (m *machine) submit(r *request) { m.queues[r.class] = append(m.queues[r.class], r) }

// finish ends a request, whether it was admitted or is still queued. It does nothing if the request has already ended.
func (m *machine) finish(r *request) {
	if r.granted > 0 {
		m.inFlight -= r.charge()
	} else if i := slices.Index(m.queues[r.class], r); i >= 0 {
		m.queues[r.class] = slices.Delete(m.queues[r.class], i, i+1)
	}
	r.granted = 0
}

// admit returns the next request that may go to the disk, or nil. The caller repeats it after every other event.
func (m *machine) admit(now time.Time) *request {
	class, waiting := m.nextClass()
	if !waiting {
		return nil
	}
	r, room := m.queues[class][0], (m.window(now)-m.inFlight)/pageBytes*pageBytes
	m.limited = m.limited || room < max(r.want, Piece)
	if room < Piece || room < min(r.want, m.window(now)/2) && m.liveFor(now) == 0 {
		return nil // Half of such a window keeps the disk busy, and splitting a request costs CPU time.
	}
	m.queues[class] = slices.Delete(m.queues[class], 0, 1)
	r.granted, r.admittedAt = min(r.want, room), now
	m.inFlight += r.charge()
	m.peak = max(m.peak, m.inFlight)
	m.bursts.noteRequest(now, r)
	if class == Cold {
		m.lastCold = now
	}
	// Virtual time advances to this request's start. A class that has not been waiting saves up no credit.
	began := m.startAt[class]
	for c := range m.startAt {
		m.startAt[c] = max(0, m.startAt[c]-began)
	}
	m.startAt[class] = r.charge() * class.cost()
	return r
}

// nextClass returns the waiting class with the earliest start. Priority decides a tie.
func (m *machine) nextClass() (next Class, waiting bool) {
	for c := range Classes {
		if len(m.queues[c]) > 0 && (!waiting || m.startAt[c] < m.startAt[next]) {
			next, waiting = c, true
		}
	}
	return next, waiting
}
