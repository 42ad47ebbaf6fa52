package listener

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// smallSend is the size up to which a response needs no more room in the socket than every connection has.
	smallSend = minAllowance / 2
	// sendOverhead is what a larger response holds at least while its client does not read: the smallest allowance, and
	// the packet that the kernel accepts beyond it.
	sendOverhead = minAllowance + 64<<10
)

// responseMemory counts the memory of the responses that clients have not read yet. The size of a response is unknown until
// it has been built, so nothing is reserved for it. Instead, above the limit, the applications that hold the most get no
// further responses, and connections that have stopped reading are closed. At twice the limit, all clients wait,
// and very slow connections are closed too. Requests whose responses are always small never wait.
type responseMemory struct {
	limit int64
	used  atomic.Int64

	mu sync.Mutex
	// shared counts the responses that use each shared slice, which is charged once.
	shared map[*byte]int
}

func (m *responseMemory) isShort() bool { return m.used.Load() > m.limit }

func (m *responseMemory) isExhausted() bool { return m.used.Load() > 2*m.limit }

// allowed returns how much an application may hold and still get a response while memory is short. It falls from a
// sixteenth of the limit to nothing at one and a half times the limit. With a fixed share, a few dozen applications would
// exhaust the memory, and those that hold nothing would wait with them.
func (m *responseMemory) allowed() int64 { return max(m.limit+m.limit/2-m.used.Load(), 0) / 8 }

// share changes the number of responses that use a shared slice.
func (m *responseMemory) share(b []byte, change int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.shared[&b[0]]
	after := before + change
	if m.shared[&b[0]] = after; after == 0 {
		delete(m.shared, &b[0])
	}
	if before == 0 || after == 0 {
		m.used.Add(int64(change * len(b)))
	}
}

// charge counts the memory of a completed response. The buffer that a connection reuses is part of its fixed cost.
func (a *Response) charge() {
	c, bytes := a.conn, 0
	if cap(a.out) <= maxReusedBuffer && a.size() <= maxReusedBuffer || c.isNode.Load() {
		return
	}
	if cap(a.out) > maxReusedBuffer {
		bytes = cap(a.out)
	}
	for _, v := range a.views {
		bytes += len(memoryOf(v.view))
	}
	if a.size() > smallSend {
		bytes += sendOverhead
	}
	if bytes == 0 {
		return
	}
	a.charged, a.payer = bytes, c.meter.Account()
	a.addCharge(1)
}

// refund undoes charge.
func (a *Response) refund() {
	a.addCharge(-1)
	a.charged, a.payer = 0, nil
}

func (a *Response) addCharge(sign int) {
	m := &a.conn.server.opts.Budget.responses
	m.used.Add(int64(sign * a.charged))
	a.conn.chargedBytes.Add(int64(sign * a.charged))
	if a.payer != nil {
		a.payer.AddMemory(sign * a.charged)
	}
	if len(a.shared) > 0 {
		m.share(a.shared, sign)
	}
}

// mustWaitForMemory reports whether the connection may not build another response while memory is short.
func (c *Conn) mustWaitForMemory() bool {
	m := &c.server.opts.Budget.responses
	// A connection with charged responses goes on, because they may be queued behind one that is still to be built. Its
	// queue has its own limit.
	a := c.meter.Account()
	if a == nil || c.hasSmallResponses.Load() || c.chargedBytes.Load() > 0 || c.stopping.Load() {
		return false
	}
	return m.isExhausted() || a.AddMemory(0) > m.allowed()
}

// nextMemoryDelay doubles the time between a connection's attempts. Waking all connections whenever memory is freed
// would cost more than their requests.
func nextMemoryDelay(last time.Duration) time.Duration {
	return min(max(2*last, 10*time.Millisecond), time.Second)
}

// awaitMemory waits for about delay. It returns false if the connection has ended.
func (w *worker) awaitMemory(delay time.Duration) bool {
	c := w.conn
	delay = delay/2 + rand.N(delay/2)
	c.server.opts.Budget.ResponseWaits.Observe(delay)
	w.counts.Queued += delay
	return sleep(delay, c.serverStop, c.closedCh) || c.stopping.Load()
}
