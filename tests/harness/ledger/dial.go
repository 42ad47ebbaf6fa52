package ledger

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// failFastDialer is a dialer for one client that fails fast, for a while, on an address that timed out. The client queues all
// requests for a broker, so each would otherwise time out in turn, including the metadata request that would find
// the new leader.
type failFastDialer struct {
	mu    sync.Mutex
	until map[string]time.Time
}

const (
	// dialTimeout is the dial timeout. It depends on the kernels, not on the brokers.
	dialTimeout = 300 * time.Millisecond
	// failFastPeriod is how long dials to an unresponsive address fail fast.
	failFastPeriod = time.Second
)

func (w *failFastDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	w.mu.Lock()
	silent := time.Now().Before(w.until[address])
	w.mu.Unlock()
	if silent {
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
	}
	c, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, address)
	if err != nil {
		w.note(address, err)
		return nil, err
	}
	return &timeoutReportingConn{Conn: c, dialer: w, address: address}, nil
}

func (w *failFastDialer) note(address string, err error) {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.until[address] = time.Now().Add(failFastPeriod)
	}
}

// timeoutReportingConn is a connection that reports read timeouts.
type timeoutReportingConn struct {
	net.Conn
	dialer   *failFastDialer
	address  string
	canceled atomic.Bool // The client canceled the read itself.
}

func (c *timeoutReportingConn) SetReadDeadline(t time.Time) error {
	c.canceled.Store(!t.IsZero() && time.Until(t) <= 0)
	return c.Conn.SetReadDeadline(t)
}

func (c *timeoutReportingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if !c.canceled.Load() {
		c.dialer.note(c.address, err)
	}
	return n, err
}
