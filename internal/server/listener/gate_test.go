package listener

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/quota"
)

var defaultWindow = quota.Window{Samples: 11, Length: time.Second}

// withGate runs a test with a server whose gate has the given limits.
func withGate(t *testing.T, change func(*Limits), f func(t *testing.T, w *fixture, g *Gate)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := NoLimits()
		change(&l)
		g := NewGate(defaultWindow, l)
		inBubble(t, Options{Name: "PLAINTEXT", Gate: g}, func(t *testing.T, w *fixture) { f(t, w, g) })
		if g.mu.total != 0 || len(g.mu.byAddress) != 0 || g.mu.byListener["PLAINTEXT"] != 0 {
			t.Errorf("connection slots were not released: %d", g.mu.total)
		}
	})
}

// isServed reports whether a client is served.
func (c *client) isServed() bool {
	synctest.Wait()
	c.mu.Lock()
	ended := c.err != nil
	c.mu.Unlock()
	if ended {
		return false
	}
	if err := c.SetWriteDeadline(time.Now().Add(time.Millisecond)); err != nil {
		return false
	}
	if _, err := c.Write(request(opEcho, 1)); err != nil {
		return false
	}
	return slices.Equal(c.responseIDs(), []int{1})
}

// A connection beyond the limit waits until there is room, and later ones queue behind it.
func TestConnectionsBeyondLimitWait(t *testing.T) {
	withGate(t, func(l *Limits) { l.Connections = 2 }, func(t *testing.T, w *fixture, _ *Gate) {
		a, b, c := w.dial(), w.dialFrom("10.0.0.2"), w.dialFrom("10.0.0.3")
		if !a.isServed() || !b.isServed() || c.isServed() || c.closed() {
			t.Error("the wrong ones are served")
		}
		a.Close()
		if !c.isServed() {
			t.Error("there is room, but no connection was admitted")
		}
		if n := w.server.Stats().Rejected.Load(); n != 0 {
			t.Errorf("%d refused", n)
		}
	})
}

// A listener has its own limit.
func TestListenerHasOwnConnectionLimit(t *testing.T) {
	limit := func(l *Limits) {
		l.Listeners = map[string]ListenerLimits{"PLAINTEXT": {Connections: 1, Rate: Unlimited}, "OTHER": {Rate: Unlimited}}
	}
	withGate(t, limit, func(t *testing.T, w *fixture, _ *Gate) {
		a, b := w.dial(), w.dial()
		if !a.isServed() || b.isServed() || b.closed() {
			t.Error("the wrong ones are served")
		}
	})
}

// Connections beyond an address's limit are closed at once.
func TestMaxConnectionsPerAddress(t *testing.T) {
	limit := func(l *Limits) {
		l.PerAddress, l.Overrides = 1, map[netip.Addr]int{netip.MustParseAddr("10.0.0.2"): 2, netip.MustParseAddr("10.0.0.3"): 0}
	}
	withGate(t, limit, func(t *testing.T, w *fixture, _ *Gate) {
		f := func(ip string, served bool) *client {
			t.Helper()
			c := w.dialFrom(ip)
			if c.isServed() != served || c.closed() == served {
				t.Errorf("%s: served is not %v", ip, served)
			}
			return c
		}
		first := f("10.0.0.1", true)
		f("10.0.0.1", false)
		f("10.0.0.2", true)
		f("10.0.0.2", true)
		f("10.0.0.2", false)
		f("10.0.0.3", false)
		first.Close()
		synctest.Wait()
		f("10.0.0.1", true)
		if n := w.server.Stats().Rejected.Load(); n != 3 {
			t.Errorf("%d refused", n)
		}
	})
}

// Lowering the limit closes connections, idle ones first. Raising it admits those that wait.
func TestConnectionLimitsChange(t *testing.T) {
	withGate(t, func(l *Limits) { l.Connections = 2 }, func(t *testing.T, w *fixture, g *Gate) {
		busy, idle, waiting := w.dial(), w.dial(), w.dial()
		busy.send(request(opPark, 7))
		synctest.Wait()
		l := NoLimits()
		l.Connections = 3
		g.Update(l)
		if !waiting.isServed() {
			t.Error("the limit was raised, but no connection was admitted")
		}
		l.Connections = 1
		if n := w.server.Shed(g.Update(l)); n != 2 {
			t.Errorf("%d closed", n)
		}
		if busy.closed() || !idle.closed() || !waiting.closed() {
			t.Error("the wrong ones were closed")
		}
		w.take(0).release()
	})
}

// Connections that exceed the rate of the node or the listener are accepted later, each delayed by at most one
// sample.
func TestConnectionsAboveRateAreDelayed(t *testing.T) {
	f := func(change func(*Limits)) {
		t.Helper()
		withGate(t, change, func(t *testing.T, w *fixture, _ *Gate) {
			began := time.Now()
			for range 60 {
				c := w.dial()
				c.send(request(opEcho, 1))
				if c.closed() {
					t.Fatal("closed")
				}
				c.Close()
			}
			synctest.Wait()
			took := time.Since(began)
			// 20 connections pass at once: two a second over ten samples.
			if took < 18*time.Second || took > 30*time.Second {
				t.Errorf("60 connections at 2 a second took %v", took)
			}
			if got := time.Duration(w.server.Stats().WaitNanos.Load()); got < took-2*time.Second {
				t.Errorf("waited %v of %v", got, took)
			}
		})
	}
	f(func(l *Limits) { l.Rate = 2 })
	f(func(l *Limits) {
		l.Listeners = map[string]ListenerLimits{"PLAINTEXT": {Connections: Unlimited, Rate: 2}}
	})
}

// An address that connects too fast is rejected after a delay, and other addresses are unaffected.
func TestAddressAboveConnectionRateIsRejected(t *testing.T) {
	limit := func(l *Limits) {
		l.Addresses = quota.Addresses(map[quota.Part]float64{quota.Default(): 1, quota.Named("10.0.0.9"): 100})
		l.Rate = 3
	}
	withGate(t, limit, func(t *testing.T, w *fixture, g *Gate) {
		for range 10 {
			if c := w.dialFrom("10.0.0.1"); !c.isServed() {
				t.Fatal("refused within the quota")
			}
		}
		began := time.Now()
		c := w.dialFrom("10.0.0.1")
		if c.closed() || c.isServed() {
			t.Error("closed at once, or served")
		}
		for range 15 {
			if c := w.dialFrom("10.0.0.9"); !c.isServed() {
				t.Fatal("another address was refused")
			}
		}
		if time.Since(began) > time.Second {
			t.Error("others had to wait")
		}
		time.Sleep(2 * time.Second)
		if !c.closed() || w.server.Stats().Throttled.Load() != 1 || len(w.server.mu.delayed) != 0 {
			t.Error("not closed after its time")
		}
		time.Sleep(time.Minute)
		if c := w.dialFrom("10.0.0.1"); !c.isServed() {
			t.Error("still rejected after the throttle time")
		}
	})
}

// A flood of rejected connections holds a bounded number of sockets, and none after the server has stopped.
func TestDelayedClosesAreBounded(t *testing.T) {
	limit := func(l *Limits) { l.Addresses = quota.Addresses(map[quota.Part]float64{quota.Default(): 0.1}) }
	withGate(t, limit, func(t *testing.T, w *fixture, _ *Gate) {
		var last *client
		for range maxDelayed + 10 {
			last = w.dial()
		}
		if !last.closed() || len(w.server.mu.delayed) != maxDelayed {
			t.Errorf("%d wait", len(w.server.mu.delayed))
		}
	})
}

func TestStopWhileWaitingForConnectionLimit(t *testing.T) {
	withGate(t, func(l *Limits) { l.Connections = 0 }, func(t *testing.T, w *fixture, _ *Gate) {
		if c := w.dial(); c.isServed() || c.closed() {
			t.Error("served or closed")
		}
	})
}
