package peers

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
)

// maxDialTime limits a dial that has outlasted its request. It allows for one lost DNS query, which costs five seconds.
const maxDialTime = 10 * time.Second

// lateConnectionLife is how long the connection of such a dial waits for a request. It outlasts the backoff, and a
// quorum request to another address.
const lateConnectionLife = 3 * time.Second

type dialFunc = func(ctx context.Context, address string) (net.Conn, error)

// dialer opens the connections to one peer. A dial continues after its request has timed out, and a later request takes
// the connection. Otherwise pings and the quorum's requests, which wait for about two seconds, would never connect while
// DNS takes three. Each request still starts a dial of its own, because an old one is slow to notice the end of a cut.
type dialer struct {
	open dialFunc
	// late passes on the connections whose requests have given up.
	late     chan net.Conn
	waiting  atomic.Int32                     // The number of such connections.
	mu       lockorder.Mutex[lockorder.Peers] // Orders the start of a dial and close.
	lifetime context.Context
	end      context.CancelFunc
	dials    sync.WaitGroup
}

type dialResult struct {
	conn net.Conn
	err  error
}

func newDialer(open dialFunc) *dialer {
	d := &dialer{open: open, late: make(chan net.Conn)}
	d.lifetime, d.end = context.WithCancel(context.Background())
	return d
}

func (d *dialer) dial(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	own := make(chan dialResult)
	d.mu.Lock()
	if d.lifetime.Err() == nil && ctx.Err() == nil {
		d.dials.Go(func() { d.dialFor(ctx, address, own) })
	}
	d.mu.Unlock()
	select {
	case r := <-own:
		return r.conn, r.err
	case c := <-d.late:
		return c, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case <-d.lifetime.Done():
		return nil, conn.ErrClosed
	}
}

// dialFor sends its result to own, unless the request has ended by then.
func (d *dialer) dialFor(request context.Context, address string, own chan<- dialResult) {
	deadline, _ := request.Deadline()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(request), max(maxDialTime, time.Until(deadline)))
	defer cancel()
	stop := context.AfterFunc(d.lifetime, cancel)
	defer stop()
	c, err := d.open(ctx, address)
	select {
	case own <- dialResult{c, err}:
		return
	case <-request.Done():
	}
	if err != nil {
		return
	}
	d.waiting.Add(1)
	defer d.waiting.Add(-1)
	select {
	case d.late <- c:
	case <-time.After(lateConnectionLife):
		c.Close()
	case <-d.lifetime.Done():
		c.Close()
	}
}

// HasLateConnection reports whether a dial has succeeded after its request gave up, and the connection is still unused.
func (p *Peers) HasLateConnection(address string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	x := p.mu.peers[address]
	return x != nil && x.dialer.waiting.Load() > 0
}

// close ends all dials, and waits for them.
func (d *dialer) close() {
	d.mu.Lock()
	d.end()
	d.mu.Unlock()
	d.dials.Wait()
}
