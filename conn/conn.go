// Package conn knows one connection to one broker: dialling when it is first
// needed and again after it broke, which versions both sides speak, and many
// requests in flight answered in order. It never knows clusters, leaders or
// what a request means.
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

// Sentinels of [Conn.Do].
var (
	// ErrClosed says that Close was called.
	ErrClosed = errors.New("conn: closed")
	// ErrUnsupported says that the broker does not speak this request in any
	// version that we speak.
	ErrUnsupported = errors.New("conn: request not supported by the broker")
	// ErrProtocol says that the broker's bytes made no sense.
	ErrProtocol = errors.New("conn: protocol violated by the broker")
)

// Options of a Conn. The zero value is usable.
type Options struct {
	// ClientID is what the broker sees in its logs and quotas.
	ClientID string
	// SoftwareName and SoftwareVersion are told to the broker (KIP-511); the name
	// is "barnabas" unless it is set.
	SoftwareName, SoftwareVersion string
	// TLS encrypts the connection; nil means none. Without a ServerName the certificate has to be
	// for the address that is dialled.
	TLS *tls.Config
	// SASL proves who the program is; nil for brokers that do not ask.
	SASL sasl.Mechanism
	// Dial opens the connection; nil means TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// ConnectTimeout bounds dialling and the first exchange; 0 means 10 s.
	ConnectTimeout time.Duration
	// MaxResponse bounds an answer in bytes; 0 means 256 MiB, more than any
	// fetch.max.bytes in use.
	MaxResponse int
	// Observe is told of each exchange when it has its outcome, for logs, metrics and traces; nil
	// for nobody. The next one waits for it, and it must not use the connection.
	Observe func(Exchange)
	// Observers are told of connections, too.
	Observers []Observer
	// Versions are for programs that want to know what is sent: requests of these keys go
	// out in this version and no other, and fail where it has no place for what was filled in.
	Versions map[wire.Key]int16
	// Reuse says that a large answer, with its strings and records, counts only until the
	// next one is asked for: its memory is used again. So one goroutine at a time may ask
	// for what has a large answer.
	Reuse bool
}

func (o *Options) observed() bool { return o.Observe != nil || len(o.Observers) > 0 }

func (o Options) filled() Options {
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

// Observer is told what a connection does, for logs, metrics and traces. Whatever comes next waits
// for it, and it must not use the connection.
type Observer interface {
	// Connected comes when a broker took a connection, which has agreed on versions and proved who
	// we are, or with the reason why there is none.
	Connected(address string, took time.Duration, err error)
	// Exchanged comes with each exchange when it has its outcome. The context is that of who asked.
	Exchanged(ctx context.Context, e Exchange)
}

// Exchange is a request and what became of it.
type Exchange struct {
	Address string
	Key     wire.Key
	Version int16
	// Sent and Received are frames in bytes; Received is 0 without an answer.
	Sent, Received int
	// Took is the time from when the request was handed over.
	Took time.Duration
	Err  error
}

// Conn is a connection to one broker. Its methods may be called by many
// goroutines at once.
type Conn struct {
	address     string
	opts        Options
	retiring    sync.WaitGroup
	expected    atomic.Pointer[func() (string, model.NodeID)] // See ExpectBroker.
	disconnects atomic.Uint64
	mu          struct {
		sync.Mutex
		closed  bool
		session *session      // nil when there is none, or it is being made
		old     *session      // whose last answers are awaited, nil if there is none
		making  chan struct{} // closed when the session being made is there or failed
	}
}

// New returns a connection that dials when it is first used.
func New(address string, o Options) *Conn {
	return &Conn{address: address, opts: o.filled()}
}

// Address is what New was given.
func (c *Conn) Address() string { return c.address }

// Disconnects counts the connections that have ended so far. A broker reports an error in a produce request with acks=0 only
// by closing the connection.
func (c *Conn) Disconnects() uint64 { return c.disconnects.Load() }

// Do sends a request and returns the answer, whose memory is the caller's. Requests are
// sent in the order of the calls. A produce request with acks=0 has no answer: an empty one
// is returned once the request is handed to the connection.
//
// The version is the newest that both sides speak and that has a place for all that was
// filled in: a topic given by its name goes out in a version that knows names. See
// [Options.Versions] for programs that want a certain one.
//
// When ctx ends, Do returns its cause. If that is a deadline the connection is
// given up, since a broker that let one pass would make the next request wait
// too. An error says nothing about whether the broker acted, but nothing is sent for a ctx
// that has ended before.
//
// After a response with a throttle time, Do waits that long before it sends (KIP-219).
func (c *Conn) Do(ctx context.Context, req wire.Request) (wire.Response, error) {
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
		return nil, c.about(req.Key(), err)
	}
	return call.resp, nil
}

// Send is Do for those who do not wait: it returns when the request stands in the order, and
// done is called once with what Do would return. Answers come in the order of the requests,
// done is called in the order of the answers, and the next answer waits for it: it must
// return soon, and must not call Close. After an error from Send the request was not sent,
// and done is not called.
//
// Send waits, as long as ctx allows, for the connection if there is none, and while too
// many requests are without an answer. Later only its deadline counts: the connection is
// given up if the answer is not there by then. The request may be used again once Send has
// returned, but for the records of a produce request: they must stay until done is called.
//
// Send also waits while the broker throttles the connection, and that time does not count against the deadline of the response.
func (c *Conn) Send(ctx context.Context, req wire.Request, done func(wire.Response, error)) error {
	var timeout time.Duration
	until, limited := ctx.Deadline()
	if limited {
		timeout = time.Until(until)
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
				done(nil, c.about(key, err))
				return
			}
			done(call.resp, nil)
		}
		call.memory, _ = ctx.Value(memoryKey{}).(memory)
		call.until, call.timeout = until, timeout
		err = s.send(ctx, call)
	}
	if errors.Is(err, errRetired) {
		return c.Send(ctx, req, done)
	}
	if err != nil {
		return c.about(key, err)
	}
	return nil
}

func (c *Conn) about(key wire.Key, err error) error {
	return fmt.Errorf("conn: %s: %s: %w", c.address, key, err)
}

// Version is the newest that both sides speak for requests of that key, or the one that
// [Options.Versions] asks for.
func (c *Conn) Version(ctx context.Context, key wire.Key) (int16, error) {
	s, err := c.session(ctx)
	if err != nil {
		return 0, err
	}
	_, most, err := s.spoken(key)
	return most, err
}

// Feature is the level that the cluster had finalised for a feature, such as transaction.version,
// when the connection was made; 0 if the broker told of none (KIP-584).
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

// session returns the live session, or makes one; of several callers one dials
// and the others wait for it.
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
		case c.mu.session != nil && c.mu.session.alive() && c.mu.making == nil:
			c.retireLocked()
		case c.mu.making == nil:
			making, dead := make(chan struct{}), c.mu.session
			c.mu.session, c.mu.making = nil, making
			c.mu.Unlock()
			if dead != nil {
				dead.wait() // Its outcomes come before those of the next.
			}
			return c.make(ctx, making)
		}
		making := c.mu.making
		c.mu.Unlock()
		select {
		case <-making:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (c *Conn) make(ctx context.Context, making chan struct{}) (*session, error) {
	began := time.Now()
	s, err := c.connect(ctx)
	for _, o := range c.opts.Observers {
		o.Connected(c.address, time.Since(began), err)
	}
	c.mu.Lock()
	c.mu.making = nil
	closed := c.mu.closed
	if err == nil && !closed {
		c.mu.session = s
	}
	c.mu.Unlock()
	close(making)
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

// withCause adds why ctx has ended, if it has: dialers tell of that in words of their own.
func withCause(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	if end, ok := ctx.Deadline(); cause == nil && ok && !time.Now().Before(end) { // The socket's timer was first.
		cause = context.DeadlineExceeded
	}
	if cause == nil || errors.Is(err, cause) {
		return err
	}
	return fmt.Errorf("%w: %w", err, cause)
}

// Close ends the connection; requests in flight fail with ErrClosed. It returns
// when the connection's goroutines are gone.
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
	c.retiring.Wait()
	return nil
}
