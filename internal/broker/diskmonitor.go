package broker

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// diskMonitor detects log directories that are full or stalled.
//
// The latency of real I/O cannot tell a hung disk from a busy one: syncing a large segment takes
// many seconds on a healthy disk. A directory is therefore stalled only if one tiny operation of
// its probe does not return within the timeout. Like the watch, the monitor counts ticks and not
// time, so a suspended process does not blame its disk.
type diskMonitor struct {
	dirs    []*monitoredDir
	calls   *vfs.Watched // Counts all I/O except the probes'.
	timeout int          // In ticks.
	log     *slog.Logger
	changed func() // Called after a directory has changed its state. It must not block.
}

// monitoredDir is one directory and its probe.
type monitoredDir struct {
	*datadir.Dir
	probe  *datadir.Probe
	rounds chan bool // Starts a round, which writes if the value is true.
	busy   atomic.Bool

	// blocked is for how many ticks the probe has been in the same operation.
	blocked atomic.Int64
	// stalled is set when blocked reaches the timeout. It is cleared only after the probe has been
	// fast for another timeout, so a disk at the threshold does not flap.
	stalled atomic.Bool

	// Only the monitor's goroutine uses these.
	progress uint64
	fast     int // Rounds completed since an operation last took more than half the timeout.
	full     bool
}

func newDiskMonitor(dirs []*datadir.Dir, calls *vfs.Watched, timeout time.Duration, log *slog.Logger, changed func()) *diskMonitor {
	m := &diskMonitor{calls: calls, timeout: int((timeout + lookInterval - 1) / lookInterval), log: log, changed: changed}
	for _, d := range dirs {
		m.dirs = append(m.dirs, &monitoredDir{Dir: d, probe: d.NewProbe(calls.Unwatched()), rounds: make(chan bool, 1)})
	}
	return m
}

// run monitors the directories until ctx ends.
func (m *diskMonitor) run(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	for _, d := range m.dirs {
		defer close(d.rounds)
		probes.Go(func() {
			for write := range d.rounds {
				d.probe.Round(write)
				d.busy.Store(false)
			}
		})
	}
	tick := time.NewTicker(lookInterval)
	defer tick.Stop()
	for wasWaiting := false; ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		// A hung device still accepts writes into the page cache, so only a sync exposes it. That
		// costs I/O, and is done only while the broker seems to be waiting for a disk.
		_, underWay := m.calls.Calls()
		suspect := underWay > 0 && wasWaiting
		wasWaiting = underWay > 0
		for _, d := range m.dirs {
			m.check(d, suspect)
		}
	}
}

// check evaluates a directory's probe and starts its next round if the last one has ended.
func (m *diskMonitor) check(d *monitoredDir, suspect bool) {
	progress, idle := d.probe.Progress(), !d.busy.Load()
	switch {
	case idle:
		d.blocked.Store(0)
	case progress != d.progress:
		d.blocked.Store(1)
	default:
		d.blocked.Add(1)
	}
	d.progress = progress
	m.judgeStall(d)
	m.judgeSpace(d)
	if idle {
		d.busy.Store(true)
		d.rounds <- suspect || d.stalled.Load()
	}
}

func (m *diskMonitor) judgeStall(d *monitoredDir) {
	blocked := int(d.blocked.Load())
	if blocked == 0 {
		d.fast++
	} else if blocked > m.timeout/2 {
		d.fast = 0
	}
	switch {
	case blocked == m.timeout:
		if !d.stalled.Swap(true) {
			m.log.Error("log directory is stalled: its disk does not complete writes", "dir", d.Path(), "timeout", time.Duration(m.timeout)*lookInterval)
		}
		m.changed()
	case d.fast > m.timeout && d.stalled.Swap(false):
		m.log.Info("log directory is no longer stalled", "dir", d.Path())
		m.changed()
	}
}

func (m *diskMonitor) judgeSpace(d *monitoredDir) {
	if d.full == d.OutOfSpace() {
		return
	}
	if d.full = !d.full; d.full {
		m.log.Warn("log directory is full", "dir", d.Path())
	} else {
		m.log.Info("log directory is no longer full", "dir", d.Path())
	}
	m.changed()
}

// blockedDir returns a directory whose probe has been blocked for a multiple of the timeout, or
// "" if there is none. The monitor is nil until the directories are open.
func (m *diskMonitor) blockedDir(timeouts int) string {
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
