package simulation

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

const (
	healthySyncTime = 5 * time.Millisecond
	slowTime        = 200 * time.Millisecond // Of a slow sync, or of a slow round trip.
)

// nodeFault degrades a node, and returns the function that repairs it.
type nodeFault func(*healthRun, *node) (repair func())

// inject starts a fault, which lasts until repairAll.
func (h *healthRun) inject(fault nodeFault, nodes ...*node) {
	h.t.Helper()
	h.onset = time.Now()
	for _, n := range nodes {
		h.t.Logf("%s a fault of node %d begins", clockTime(h.onset), h.ids[n])
		h.repairs = append(h.repairs, fault(h, n))
	}
}

func (h *healthRun) repairAll() {
	for len(h.repairs) > 0 {
		repair := h.repairs[0]
		h.repairs = h.repairs[1:]
		repair()
	}
}

// delaySyncs calls wait before the syncs of logs, journals and probes.
func (n *node) delaySyncs(wait func()) {
	n.fault.Store(new(func(op vfs.Op) error {
		isData := op.Matches(vfs.OpSync, "*.log") || op.Matches(vfs.OpSync, "barnabas-journal-*") || op.Kind == vfs.OpSyncFS
		if (isData || op.Matches(vfs.OpSync, "barnabas-reserve")) && !syncsUnderMutex() {
			wait()
		}
		return nil
	}))
}

// syncsUnderMutex reports whether the caller truncates or closes a log, or takes recovery points. Those syncs cannot
// take virtual time, which does not advance while another goroutine waits for the mutex.
func syncsUnderMutex() bool {
	var callers [32]uintptr
	return slices.ContainsFunc(callers[:runtime.Callers(0, callers[:])], func(pc uintptr) bool {
		name := runtime.FuncForPC(pc - 1).Name()
		return strings.Contains(name, "commitlog.(*Log).Truncate") || strings.Contains(name, "commitlog.(*Log).Close") ||
			strings.Contains(name, "(*RecoveryPoints).take") || strings.Contains(name, "commitlog.syncOwnFiles")
	})
}

// watchUndelayedSyncs returns a function that reports whether a log was synced in a period without the delay of delaySyncs.
// Such a sync, as for a recovery point, lets even a slow disk acknowledge a write quickly.
func (n *node) watchUndelayedSyncs() func(from, to time.Time) bool {
	var mu sync.Mutex
	var times []time.Time
	delay := *n.fault.Load()
	n.fault.Store(new(func(op vfs.Op) error {
		if op.Matches(vfs.OpSync, "*.log") && syncsUnderMutex() {
			mu.Lock()
			times = append(times, time.Now())
			mu.Unlock()
		}
		return delay(op)
	}))
	return func(from, to time.Time) bool {
		mu.Lock()
		defer mu.Unlock()
		return slices.ContainsFunc(times, func(at time.Time) bool { return !at.Before(from) && !at.After(to) })
	}
}

func (n *node) setSyncTime(d time.Duration) { n.delaySyncs(func() { time.Sleep(d) }) }

func slowDisk(syncTime time.Duration) nodeFault {
	return func(_ *healthRun, n *node) func() {
		n.setSyncTime(syncTime)
		return func() { n.setSyncTime(healthySyncTime) }
	}
}

func hungDisk(_ *healthRun, n *node) func() {
	thawed := make(chan struct{})
	n.delaySyncs(func() { <-thawed })
	return func() {
		close(thawed)
		n.setSyncTime(healthySyncTime)
	}
}

func slowLinks(delay time.Duration) nodeFault {
	return func(h *healthRun, n *node) func() {
		h.net.setDelay(n.name, delay)
		return func() { h.net.setDelay(n.name, 0) }
	}
}

// flapping turns a fault on and off.
func flapping(fault nodeFault, on, off time.Duration) nodeFault {
	return func(h *healthRun, n *node) func() {
		var running sync.WaitGroup
		ctx, cancel := context.WithCancel(context.Background())
		running.Go(func() {
			for ctx.Err() == nil {
				repair := fault(h, n)
				backoff.Sleep(ctx, on)
				repair()
				backoff.Sleep(ctx, off)
			}
		})
		return func() {
			cancel()
			running.Wait()
		}
	}
}

func (h *healthRun) withEachPeer(n *node, fault func(peer *node) (repair func())) func() {
	var repairs []func()
	for _, peer := range h.nodes {
		if peer != n {
			repairs = append(repairs, fault(peer))
		}
	}
	return func() {
		for _, repair := range repairs {
			repair()
		}
	}
}

func (h *healthRun) cutBetween(a, b string) (repair func()) {
	h.net.cut(link{a, b})
	h.net.cut(link{b, a})
	return func() {
		h.net.heal(link{a, b})
		h.net.heal(link{b, a})
	}
}

// closedToPeers leaves the node's own connections working, so it still sends heartbeats and follows.
func closedToPeers(h *healthRun, n *node) func() {
	return h.withEachPeer(n, func(peer *node) func() { return h.net.blockConnections(link{peer.name, n.name}) })
}

// cutFromPeers leaves the node reachable for clients.
func cutFromPeers(h *healthRun, n *node) func() {
	return h.withEachPeer(n, func(peer *node) func() { return h.cutBetween(peer.name, n.name) })
}

func cutFromController(h *healthRun, n *node) func() { return h.cutBetween(n.name, h.first.name) }

func vanished(h *healthRun, n *node) func() { return h.cutBetween(n.name, "") }

func down(how stopKind) nodeFault {
	return func(h *healthRun, n *node) func() {
		if how == stop {
			must(h.t, n.stop())
		} else {
			n.crash(how, 0)
		}
		return func() { h.startNode(n) }
	}
}

// victim returns the first active controller or another broker. It is never others[1].
func (h *healthRun) victim(isController bool) *node {
	if isController {
		return h.first
	}
	return h.others[0]
}
