package logdirs

import (
	"context"
	"iter"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/backup/uploader"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

const (
	// tickInterval is how often the probes are evaluated.
	tickInterval = time.Second
	// turnsPerStep is how often a probe may have to wait for a CPU in one step: at its start, and after each system call.
	turnsPerStep = 4
	// relapseTicks is for how long after the end of a stall another one counts as a relapse.
	relapseTicks = 60
)

// Monitor detects log directories that are full or stalled, and measures their latency.
//
// The latency of real I/O cannot distinguish a hung disk from a busy one, because syncing a large segment takes many
// seconds on a healthy disk. A directory therefore counts as stalled only if one tiny operation of its probe does
// not return within the timeout. Like the watchdog, the monitor counts ticks rather than elapsed time, so suspending
// the process does not make a disk look stalled. Neither does a lack of CPU: before each tick, the monitor waits for a
// CPU as often as a probe may have to.
type Monitor struct {
	set     *Set
	dirs    []*monitoredDir
	calls   *vfs.Watched       // Counts all I/O except the probes'.
	backups *uploader.Counters // The report describes them too.
	timeout int                // The stall timeout in ticks.
	log     *slog.Logger
	changes wake.Signal
	yield   func() // Waits behind the goroutines that are ready to run.

	// stallTime is how long a round must take to count as a brief stall. After twice that time, the disk counts as hung.
	stallTime   time.Duration
	comparisons atomic.Int32 // How many more calls of Sample measure an idle disk.
	load        loadMeter
}

// monitoredDir is one directory and its probe.
type monitoredDir struct {
	*datadir.Dir
	probe     *datadir.Probe
	rounds    chan bool                 // Starts a round, which writes if the value is true.
	began     atomic.Pointer[time.Time] // When the running round began, or nil.
	latency   latency
	checkedAt time.Time // When the probe last checked the free space. Only its goroutine uses this.

	// blocked is the number of ticks for which the probe has been in the same operation.
	blocked atomic.Int64
	// stalled is set when blocked reaches the timeout. It is cleared once a new round has been fast, because partitions
	// may be waiting for the replicas. After a relapse that takes another timeout, so a disk at the threshold does not flap.
	stalled atomic.Bool

	// Only the monitor's goroutine uses these.
	progress uint64
	fast     int // Rounds completed since an operation last took more than half the timeout.
	full     bool
	// probation is how many of the relapseTicks are left. They do not pass during a stall.
	probation int
}

// NewMonitor returns a Monitor for all directories of a Set.
func NewMonitor(set *Set, calls *vfs.Watched, backups *uploader.Counters, timeout time.Duration) *Monitor {
	m := &Monitor{set: set, calls: calls, backups: backups, timeout: int((timeout + tickInterval - 1) / tickInterval), log: set.log, changes: wake.NewSignal()}
	m.yield = runtime.Gosched
	m.stallTime = max(timeout/5, time.Second)
	for _, d := range set.All() {
		m.dirs = append(m.dirs, &monitoredDir{Dir: d, probe: d.NewProbe(calls.Unwatched()), rounds: make(chan bool, 1)})
	}
	return m
}

// Run monitors the directories until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	for _, d := range m.dirs {
		probes.Go(func() {
			for {
				select {
				case write := <-d.rounds:
					m.measure(d, write)
				case <-ctx.Done():
					return
				}
			}
		})
	}
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	for wasWaiting := false; ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		for range turnsPerStep {
			m.yield() // A timer jumps the scheduler's queue, in which the probes have to wait.
		}
		// A hung device still accepts writes into the page cache, so only a sync reveals the hang. A sync costs I/O, so the
		// probe does one only while the broker seems to be waiting for a disk.
		_, inProgress := m.calls.Calls()
		suspect := inProgress > 0 && wasWaiting
		wasWaiting = inProgress > 0
		for _, d := range m.dirs {
			m.check(d, suspect)
		}
	}
}

// check evaluates a directory's probe and starts its next round if the last one has ended.
func (m *Monitor) check(d *monitoredDir, suspect bool) {
	progress, idle := d.probe.Progress(), !d.isRunningFor(tickInterval/2)
	switch {
	case idle:
		d.blocked.Store(0)
	case progress != d.progress:
		d.blocked.Store(1)
	default:
		d.blocked.Add(1)
	}
	d.progress = progress
	m.updateStalled(d)
	m.updateFull(d)
	d.startRound(suspect || d.stalled.Load())
}

// startRound starts a round of the probe, unless one is running.
func (d *monitoredDir) startRound(write bool) {
	if d.began.CompareAndSwap(nil, new(time.Now())) {
		d.rounds <- write
	}
}

func (d *monitoredDir) isRunningFor(least time.Duration) bool {
	began := d.began.Load()
	return began != nil && time.Since(*began) >= least
}

func (m *Monitor) updateStalled(d *monitoredDir) {
	blocked := int(d.blocked.Load())
	if blocked == 0 {
		d.fast++
	} else if blocked > m.timeout/2 {
		d.fast = 0
	}
	if !d.stalled.Load() {
		d.probation = max(d.probation-1, 0)
	}
	hasRecovered := d.fast > m.timeout || d.fast > 1 && d.probation == 0 // The first round to complete is the one that hung.
	switch {
	case blocked == m.timeout:
		if !d.stalled.Swap(true) {
			m.log.Error("log directory is stalled: its disk does not complete writes", "dir", d.Path(), "timeout", time.Duration(m.timeout)*tickInterval)
		}
		m.changes.Wake()
	case hasRecovered && d.stalled.Swap(false):
		d.probation = relapseTicks
		m.log.Info("log directory is no longer stalled", "dir", d.Path())
		m.changes.Wake()
	}
}

func (m *Monitor) updateFull(d *monitoredDir) {
	if d.full == d.OutOfSpace() {
		return
	}
	if d.full = !d.full; d.full {
		m.log.Warn("log directory is full", "dir", d.Path())
	} else {
		m.log.Info("log directory is no longer full", "dir", d.Path())
	}
	m.changes.Wake()
}

// BlockedDir returns a directory whose probe has been blocked for a multiple of the timeout, or
// "" if there is none. A nil Monitor has none.
func (m *Monitor) BlockedDir(timeouts int) string {
	if m == nil {
		return ""
	}
	for _, d := range m.dirs {
		if int(d.blocked.Load()) >= timeouts*m.timeout {
			return d.Path()
		}
	}
	return ""
}

// Changes is signalled after a directory has changed its state. It is for a single receiver.
func (m *Monitor) Changes() <-chan struct{} { return m.changes }

// Stalled yields the path of each directory and whether it is stalled.
func (m *Monitor) Stalled() iter.Seq2[string, bool] {
	return func(yield func(string, bool) bool) {
		for _, d := range m.dirs {
			if !yield(d.Path(), d.stalled.Load()) {
				return
			}
		}
	}
}
