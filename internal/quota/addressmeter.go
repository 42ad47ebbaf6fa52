package quota

import (
	"container/list"
	"net/netip"
	"time"
)

const (
	// maxAddresses limits the tracked addresses to about 5 MB. The least recently used one is evicted first.
	maxAddresses = 10_000
	// idleMillis is how long an unused address is kept. It matches Kafka's sensor expiry time.
	idleMillis = 3_600_000
)

// AddressMeter enforces connection_creation_rate. That quota applies before a client is known, so it has no account.
type AddressMeter struct {
	window    Window
	byAddress map[netip.Addr]*list.Element
	order     list.List // Holds *addressUsage values, the most recently used first.
}

type addressUsage struct {
	address netip.Addr
	last    int64
	usage   Usage
}

// NewAddressMeter returns a meter that has seen no connections.
func NewAddressMeter(w Window) *AddressMeter {
	return &AddressMeter{window: w, byAddress: map[netip.Addr]*list.Element{}}
}

// Admit records a new connection, or else returns its throttle time. limits must come from [Addresses]. now is in
// milliseconds on any monotonic clock.
func (m *AddressMeter) Admit(limits *Limits, from netip.Addr, now int64) time.Duration {
	q, ok := limits.Find(Connection, m.window, "", from.String())
	if !ok {
		return 0
	}
	u := m.usageOf(from, now)
	wait := u.Charge(q, 1, now)
	if wait > 0 {
		u.Charge(q, -1, now)
	}
	return wait
}

func (m *AddressMeter) usageOf(from netip.Addr, now int64) *Usage {
	e := m.byAddress[from]
	if e == nil {
		e = m.order.PushFront(&addressUsage{address: from})
		m.byAddress[from] = e
	}
	m.order.MoveToFront(e)
	newest := e.Value.(*addressUsage)
	newest.last = now
	for {
		oldest := m.order.Back().Value.(*addressUsage)
		if m.order.Len() <= maxAddresses && now-oldest.last <= idleMillis {
			return &newest.usage
		}
		m.order.Remove(m.order.Back())
		delete(m.byAddress, oldest.address)
	}
}
