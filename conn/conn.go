// Package conn implements a connection to one broker. It dials on first use and after a failure, negotiates API
// versions, authenticates, and pipelines requests in order. Package cluster decides which broker a request goes to.
package conn

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

// Errors of [Conn.Do].
var (
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("conn: closed")
	// ErrUnsupported means that the broker and the client have no version of the request in common.
	ErrUnsupported = errors.New("conn: request not supported by the broker")
	// ErrProtocol means that the broker sent a malformed response.
	ErrProtocol = errors.New("conn: protocol violated by the broker")
	// ErrRejected means that [Options.Check] has kept the request from being sent.
	ErrRejected = errors.New("conn: request not sent")
)

// Options configure a Conn. The zero value is usable.
type Options struct {
	// ClientID is client.id, which brokers use in logs and quotas.
	ClientID string
	// SoftwareName and SoftwareVersion are reported to the broker (KIP-511). The default name is "barnabas".
	SoftwareName, SoftwareVersion string
	// TLS enables TLS if it is not nil. Without a ServerName, the certificate must match the dialed address.
	TLS *tls.Config
	// SASL enables authentication if it is not nil.
	SASL sasl.Mechanism
	// Dial opens the connection; nil means TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// ConnectTimeout limits dialing and the handshake; 0 means 10 s.
	ConnectTimeout time.Duration
	// MaxResponse limits the size of a response; 0 means 256 MiB, which exceeds common values of fetch.max.bytes.
	MaxResponse int
	// Observe, if set, is called after each exchange, for logs, metrics and traces. It blocks the next response and
	// must not use the connection.
	Observe func(Exchange)
	// Observers are like Observe, but are also notified of connections.
	Observers []Observer
	// Check, if set, sees each request of [Conn.Do] and [Conn.Send] first. If it returns an error, the request is not sent, and
	// the call's error wraps that one and [ErrRejected]. It must not change the request.
	Check func(wire.Request) error
	// Versions pins the version of some APIs. Such a request fails if it sets a field that the version lacks.
	Versions map[wire.Key]int16
	// Reuse recycles the memory of large responses. A large response, including its strings and records, is then
	// valid only until the next is requested, so only one goroutine at a time may send such requests.
	Reuse bool
}

func (o *Options) observed() bool { return o.Observe != nil || len(o.Observers) > 0 }

func (o *Options) check(req wire.Request) error {
	if o.Check == nil {
		return nil
	}
	if err := o.Check(req); err != nil {
		return fmt.Errorf("%w: %w", ErrRejected, err)
	}
	return nil
}

func (o Options) withDefaults() Options {
	if o.SoftwareName == "" {
		o.SoftwareName = "barnabas"
	}
	if o.SoftwareVersion == "" {
		o.SoftwareVersion = "unknown"
	}
	if o.Dial == nil {
		o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
	}
	if o.ConnectTimeout <= 0 {
		o.ConnectTimeout = 10 * time.Second
	}
	if o.MaxResponse <= 0 {
		o.MaxResponse = 256 << 20
	}
	return o
}

// Observer is notified of a connection's activity, for logs, metrics and traces. Its methods block the connection
// and must not use it.
type Observer interface {
	// Connected is called after version negotiation and authentication, or with the error of a failed attempt.
	Connected(address string, took time.Duration, err error)
	// Exchanged is called after each exchange, with the context of the request.
	Exchanged(ctx context.Context, e Exchange)
}

// Exchange describes a request and its outcome.
type Exchange struct {
	Address string
	Key     wire.Key
	Version int16
	// Sent and Received are frame sizes in bytes. Received is 0 if there was no response.
	Sent, Received int
	// Took is the time since the request was queued.
	Took time.Duration
	Err  error
}

// Conn is a connection to one broker. It is safe for concurrent use.
type Conn struct {
	address     string
	opts        Options
	renewing    sync.WaitGroup
	expected    atomic.Pointer[func() (string, model.NodeID)] // Returns the cluster id and node id that a new connection must reach; set by ExpectBroker.
	disconnects atomic.Uint64
	mu          struct {
		sync.Mutex
		closed     bool
		session    *session      // Nil while disconnected or connecting.
		old        *session      // An expiring session that is being renewed, or nil.
		connecting chan struct{} // Closed when the current connection attempt ends.
	}
}

// New returns a connection that dials when it is first used.
func New(address string, o Options) *Conn {
	return &Conn{address: address, opts: o.withDefaults()}
}

// Address returns the address that was passed to New.
func (c *Conn) Address() string { return c.address }

// Disconnects counts the connections that have ended so far. A broker reports an error in a produce request with acks=0 only
// by closing the connection.
func (c *Conn) Disconnects() uint64 { return c.disconnects.Load() }

// Do sends a request and returns the response, which the caller owns. Requests are sent in the order of the calls.
// A Produce request with acks=0 returns an empty response once it is written.
//
// Do uses the newest version that both sides support and that can encode every field that is set. For example, a
// topic given by name is sent in a version that has topic names. [Options.Versions] pins a version.
//
// When ctx ends, Do returns its cause. After a missed deadline it closes the connection, because the next request
// would wait behind the unanswered one. After an error it is unknown whether the broker processed the request, but
// nothing is sent if ctx had already ended.
//
// After a response with a throttle time, Do waits that long before it sends (KIP-219).
func (c *Conn) Do(ctx context.Context, req wire.Request) (wire.Response, error) {
	if err := c.opts.check(req); err != nil {
		return nil, err
	}
	s, err := c.unthrottledSession(ctx)
	if err != nil {
		return nil, err
	}
	call, err := s.encode(req, false)
	if err == nil {
		err = s.await(ctx, call)
	}
	if errors.Is(err, errRetired) {
		return c.Do(ctx, req)
	}
	if err != nil {
		return nil, c.wrapError(req.Key(), err)
	}
	return call.resp, nil
}

// Send is the asynchronous form of Do. It returns when the request is queued, and calls done once with the result.
// Callbacks run in request order and block the next response, so done must return quickly and must not call Close.
// If Send returns an error, the request was not sent and done is not called.
//
// Until ctx ends, Send waits for the connection and for room among the requests in flight. After that only the
// deadline of ctx matters: the connection is closed if the response misses it. The request may be reused when Send
// returns, but the records of a Produce request must stay unchanged until done is called.
//
// Send also waits while the broker throttles the connection, and that time does not count against the deadline of
// the response.
func (c *Conn) Send(ctx context.Context, req wire.Request, done func(wire.Response, error)) error {
	if err := c.opts.check(req); err != nil {
		return err
	}
	var timeout time.Duration
	deadline, limited := ctx.Deadline()
	if limited {
		timeout = time.Until(deadline)
	}
	s, err := c.unthrottledSession(ctx)
	if err != nil {
		return err
	}
	key := req.Key()
	call, err := s.encode(req, true)
	if err == nil {
		call.done = func(err error) {
			if err != nil {
				done(nil, c.wrapError(key, err))
				return
			}
			done(call.resp, nil)
		}
		call.allocate, _ = ctx.Value(allocatorKey{}).(allocator)
		call.deadline, call.timeout = deadline, timeout
		err = s.send(ctx, call)
	}
	if errors.Is(err, errRetired) {
		return c.Send(ctx, req, done)
	}
	if err != nil {
		return c.wrapError(key, err)
	}
	return nil
}

func (c *Conn) wrapError(key wire.Key, err error) error {
	return fmt.Errorf("conn: %s: %s: %w", c.address, key, err)
}

// Version returns the newest version of an API that both sides support, or the one in [Options.Versions].
func (c *Conn) Version(ctx context.Context, key wire.Key) (int16, error) {
	s, err := c.session(ctx)
	if err != nil {
		return 0, err
	}
	_, newest, err := s.commonVersions(key)
	return newest, err
}

// Feature returns the finalized level of a feature, such as transaction.version, at the time of connecting. It is 0
// if the broker reported none (KIP-584).
func (c *Conn) Feature(ctx context.Context, name string) (int16, error) {
	s, err := c.session(ctx)
	if err != nil {
		return 0, err
	}
	for _, f := range s.features {
		if f.Name == name {
			return f.MaxVersionLevel, nil
		}
	}
	return 0, nil
}

// session returns the live session or connects. One caller dials while the others wait.
func (c *Conn) session(ctx context.Context) (*session, error) {
	for {
		c.mu.Lock()
		switch {
		case c.mu.closed:
			c.mu.Unlock()
			return nil, ErrClosed
		case c.mu.session != nil && c.mu.session.alive() && !c.mu.session.expired():
			s := c.mu.session
			c.mu.Unlock()
			return s, nil
		case c.mu.session != nil && c.mu.session.alive() && c.mu.connecting == nil:
			c.renewLocked()
		case c.mu.connecting == nil:
			connecting, dead := make(chan struct{}), c.mu.session
			c.mu.session, c.mu.connecting = nil, connecting
			c.mu.Unlock()
			if dead != nil {
				dead.wait() // The dead session's callbacks must run before those of the next session.
			}
			return c.establishSession(ctx, connecting)
		}
		connecting := c.mu.connecting
		c.mu.Unlock()
		select {
		case <-connecting:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (c *Conn) establishSession(ctx context.Context, connecting chan struct{}) (*session, error) {
	began := time.Now()
	s, err := c.connect(ctx)
	for _, o := range c.opts.Observers {
		o.Connected(c.address, time.Since(began), err)
	}
	c.mu.Lock()
	c.mu.connecting = nil
	closed := c.mu.closed
	if err == nil && !closed {
		c.mu.session = s
	}
	c.mu.Unlock()
	close(connecting)
	if errors.As(err, new(*handshakeError)) { // The error already names the address.
		return nil, withCause(ctx, err)
	}
	if err != nil {
		return nil, fmt.Errorf("conn: connect %s: %w", c.address, withCause(ctx, err))
	}
	if closed {
		s.fail(ErrClosed)
		s.wait()
		return nil, ErrClosed
	}
	return s, nil
}

// withCause adds the cause of an ended ctx, because dialers report it with their own errors.
func withCause(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	if end, ok := ctx.Deadline(); cause == nil && ok && !time.Now().Before(end) { // The socket's deadline fired first.
		cause = context.DeadlineExceeded
	}
	if cause == nil || errors.Is(err, cause) {
		return err
	}
	return fmt.Errorf("%w: %w", err, cause)
}

// Close closes the connection and waits for its goroutines. Requests in flight fail with ErrClosed.
func (c *Conn) Close() error {
	c.mu.Lock()
	sessions := []*session{c.mu.session, c.mu.old}
	c.mu.closed, c.mu.session = true, nil
	c.mu.Unlock()
	for _, s := range sessions {
		if s != nil {
			s.fail(ErrClosed)
			s.wait()
		}
	}
	c.renewing.Wait()
	return nil
}
