package listener

import (
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/fdreserve"
	"github.com/barnabas-log/barnabas/internal/lib/loglimit"
	"github.com/barnabas-log/barnabas/internal/quota/fairqueue"
	"github.com/barnabas-log/barnabas/internal/server/admission"
)

// maxForeignCharge limits what a foreign connection's turn is charged, because its handler may have waited unseen.
const maxForeignCharge = 10 * time.Millisecond

// AdmitReads makes the TCP connections of another server, such as the HTTP server, wait for a turn whenever data arrives.
// Their handshakes and requests then cannot starve the node either. Together they have the share of one user, which their
// addresses share in turn, so a probe does not wait behind a busy application. A new connection that has waited for longer
// than the server's timeout is dropped. So is one from an address that would fill the reserve of file descriptors.
func AdmitReads(l net.Listener, s *admission.Scheduler, timeout time.Duration, log *slog.Logger) net.Listener {
	if s == nil {
		return l
	}
	a := &foreignListener{Listener: l, scheduler: s, timeout: timeout, descriptors: fdreserve.ClientLimit(), log: log}
	a.flow.Init(&s.Established, 1)
	a.hosts.init(&a.flow, &a.flow)
	return a
}

type foreignListener struct {
	net.Listener
	scheduler *admission.Scheduler
	timeout   time.Duration
	flow      fairqueue.Flow
	hosts     hosts
	open      atomic.Int64
	// descriptors is the lowest file descriptor that Kafka connections may not use.
	descriptors uintptr
	log         *slog.Logger
	rejections  loglimit.PerKey
}

// Accept implements [net.Listener].
func (l *foreignListener) Accept() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		tcp, ok := nc.(*net.TCPConn)
		if !ok {
			return nc, err
		}
		from := addressOf(tcp.RemoteAddr())
		c := &foreignConn{TCPConn: tcp, listener: l, from: from, host: l.hosts.add(from), closed: make(chan struct{})}
		isCrowding := uintptr(l.open.Add(1)) > l.descriptors/reserveParts && l.hosts.connectionsOf(c.host) > minReserveShare
		if !isCrowding || !isInReserve(fdreserve.DescriptorOf(tcp), l.descriptors) {
			return c, nil
		}
		l.rejections.Log("", time.Now(), l.log.Warn, "too many open files to accept more connections from this address; check whether it leaks them",
			"listener", l.Addr().String(), "client", from, "connections", l.hosts.connectionsOf(c.host))
		c.Close()
	}
}

// foreignConn begins a turn when a read returns, and ends it with the next write or the next data.
type foreignConn struct {
	*net.TCPConn
	listener  *foreignListener
	from      netip.Addr
	host      *host
	closed    chan struct{}
	closeOnce sync.Once

	// Read uses the turn without the lock while began is zero.
	turn admission.Turn
	mu   struct {
		sync.Mutex
		began        time.Time // When the granted turn began, or zero.
		hasResponded bool
	}
}

var errWaitedTooLong = errors.New("listener: the connection has waited too long for the CPU")

func (c *foreignConn) Read(b []byte) (int, error) {
	n, err := c.TCPConn.Read(b)
	arrived := time.Now()
	if n == 0 || !c.turn.MustWait(c.listener.scheduler, admission.Urgent, arrived) {
		return n, err
	}
	flow, isNew := &c.host.authenticating, !c.endTurn(false)
	if isNew {
		flow = &c.host.connecting
	}
	if !c.turn.Await(c.listener.scheduler, flow, admission.Urgent, c.closed) {
		return 0, net.ErrClosed
	}
	began := time.Now()
	c.mu.Lock()
	c.mu.began = began
	c.mu.Unlock()
	if isNew && began.Sub(arrived) > c.listener.timeout {
		return 0, errWaitedTooLong
	}
	return n, err
}

func (c *foreignConn) Write(b []byte) (int, error) {
	c.endTurn(true)
	return c.TCPConn.Write(b)
}

func (c *foreignConn) Close() error {
	c.closeOnce.Do(func() {
		close(c.closed)
		c.listener.open.Add(-1)
		c.listener.hosts.remove(c.from)
	})
	c.endTurn(false)
	return c.TCPConn.Close()
}

// endTurn ends the turn, if one was granted, and reports whether the server has ever responded.
func (c *foreignConn) endTurn(isResponse bool) (hasResponded bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.mu.began.IsZero() {
		c.turn.End(min(time.Since(c.mu.began), maxForeignCharge))
		c.mu.began = time.Time{}
	}
	c.mu.hasResponded = c.mu.hasResponded || isResponse
	return c.mu.hasResponded
}
