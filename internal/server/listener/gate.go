package listener

import (
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/quota"
)

// Unlimited is a limit that is never reached.
const Unlimited = 1<<31 - 1

// Limits bound the connections of a node (KIP-402, KIP-612).
type Limits struct {
	// Connections limits the total number of connections, and PerAddress the number per IP address.
	Connections, PerAddress int
	// Overrides replaces PerAddress for specific addresses.
	Overrides map[netip.Addr]int
	// Rate limits new connections per second.
	Rate int
	// Listeners holds the limits of individual listeners, by name.
	Listeners map[string]ListenerLimits
	// Addresses limits new connections per second for each IP address.
	Addresses quota.Limits
}

// ListenerLimits are those of one listener.
type ListenerLimits struct{ Connections, Rate int }

// NoLimits returns limits that admit every connection.
func NoLimits() Limits {
	return Limits{Connections: Unlimited, PerAddress: Unlimited, Rate: Unlimited}
}

// Gate enforces connection limits across all listeners of a node. At a count or rate limit, the listener stops
// accepting, so that connections wait in the kernel backlog. A connection that exceeds a per-address limit is
// rejected.
type Gate struct {
	window  quota.Window
	created time.Time

	mu struct {
		sync.Mutex
		limits     Limits
		total      int
		byListener map[string]int
		byAddress  map[netip.Addr]int
		rate       quota.Rate
		rates      map[string]*quota.Rate // Keyed by listener name.
		addresses  *quota.Meter
		changed    chan struct{} // Closed and replaced when there may be space.
	}
}

// NewGate returns a gate. w is the window over which connection rates are measured, and it also bounds the throttle
// time.
func NewGate(w quota.Window, l Limits) *Gate {
	g := &Gate{window: w, created: time.Now()}
	g.mu.byListener, g.mu.byAddress, g.mu.rates = map[string]int{}, map[netip.Addr]int{}, map[string]*quota.Rate{}
	g.mu.addresses = quota.NewMeter(quota.Connection, w, g.created)
	g.mu.changed = make(chan struct{})
	g.Update(l)
	return g
}

// Update replaces the limits. It returns the number of connections over the new limit, which the caller must close.
func (g *Gate) Update(l Limits) (excess int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.limits = l
	g.mu.addresses.SetLimits(l.Addresses)
	g.wakeLocked()
	return max(0, g.mu.total-l.Connections)
}

func (g *Gate) wakeLocked() {
	close(g.mu.changed)
	g.mu.changed = make(chan struct{})
}

// admission is the gate's decision on a connection.
type admission struct {
	admitted bool
	// wait delays closing a rejected connection, so that the client does not reconnect at once.
	wait time.Duration
	// limit names the limit that has rejected the connection. It is nil during shutdown.
	limit error
}

var (
	errAddressRate  = errors.New("listener: the address exceeds its connection_creation_rate quota")
	errAddressLimit = errors.New("listener: the address has reached max.connections.per.ip")
)

// enter waits until a listener may take another connection, then admits or rejects it. The caller must call leave
// for an admitted connection.
func (g *Gate) enter(listener string, from netip.Addr, halt <-chan struct{}) admission {
	if wait := g.recordConnection(listener); wait > 0 && !sleep(wait, halt, nil) {
		return admission{}
	}
	for {
		v, changed := g.decide(listener, from)
		if changed == nil {
			return v
		}
		select {
		case <-changed:
		case <-halt:
			return admission{}
		}
	}
}

// recordConnection counts a new connection and returns how long to wait until the connection rates are within their
// limits.
func (g *Gate) recordConnection(listener string) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.nowMillis()
	g.mu.rate.Record(g.window, 1, now)
	r := g.rateLocked(listener)
	r.Record(g.window, 1, now)
	ms := int64(0)
	if bound := g.mu.limits.Rate; bound < Unlimited {
		ms = g.mu.rate.Wait(g.window, float64(bound), now)
	}
	if bound := g.listenerLocked(listener).Rate; bound < Unlimited {
		ms = max(ms, r.Wait(g.window, float64(bound), now))
	}
	return min(time.Duration(ms)*time.Millisecond, g.window.Length)
}

func (g *Gate) nowMillis() int64 { return time.Since(g.created).Milliseconds() }

func (g *Gate) rateLocked(listener string) *quota.Rate {
	r := g.mu.rates[listener]
	if r == nil {
		r = &quota.Rate{}
		g.mu.rates[listener] = r
	}
	return r
}

func (g *Gate) listenerLocked(name string) ListenerLimits {
	if l, ok := g.mu.limits.Listeners[name]; ok {
		return l
	}
	return ListenerLimits{Unlimited, Unlimited}
}

// decide admits or rejects a connection. If there is no free slot, it returns a channel to wait on instead.
func (g *Gate) decide(listener string, from netip.Addr) (admission, <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	l := &g.mu.limits
	if g.mu.total >= l.Connections || g.mu.byListener[listener] >= g.listenerLocked(listener).Connections {
		return admission{}, g.mu.changed
	}
	if !l.Addresses.None() {
		if wait := g.addressWaitLocked(listener, from); wait > 0 {
			return admission{wait: wait, limit: errAddressRate}, nil
		}
	}
	if g.mu.byAddress[from] >= g.perAddressLocked(from) {
		return admission{limit: errAddressLimit}, nil
	}
	g.mu.total++
	g.mu.byListener[listener]++
	g.mu.byAddress[from]++
	return admission{admitted: true}, nil
}

// addressWaitLocked records a connection from an address and returns its throttle time. A throttled connection does
// not count toward the address, listener or node rate.
func (g *Gate) addressWaitLocked(listener string, from netip.Addr) time.Duration {
	now, name := time.Now(), from.String()
	wait := g.mu.addresses.Charge(now, "", name, 1)
	if wait > 0 {
		g.mu.addresses.Record(now, "", name, -1)
		g.mu.rate.Record(g.window, -1, g.nowMillis())
		g.rateLocked(listener).Record(g.window, -1, g.nowMillis())
	}
	return wait
}

func (g *Gate) perAddressLocked(from netip.Addr) int {
	if n, ok := g.mu.limits.Overrides[from]; ok {
		return n
	}
	return g.mu.limits.PerAddress
}

// leave frees the slot of a connection that has ended.
func (g *Gate) leave(listener string, from netip.Addr) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.total--
	g.mu.byListener[listener]--
	if g.mu.byAddress[from]--; g.mu.byAddress[from] == 0 {
		delete(g.mu.byAddress, from)
	}
	g.wakeLocked()
}

// addressOf returns the IP address of a, or the zero Addr if a is not a TCP address.
func addressOf(a net.Addr) netip.Addr {
	if t, ok := a.(*net.TCPAddr); ok {
		return t.AddrPort().Addr().Unmap().WithZone("")
	}
	return netip.Addr{}
}
