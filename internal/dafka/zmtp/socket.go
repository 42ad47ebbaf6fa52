package zmtp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// ErrClosed is returned by operations on a closed socket.
var ErrClosed = errors.New("zmtp: the socket is closed")

// ErrUnsent reports messages that were still queued for a peer when the socket closed.
var ErrUnsent = errors.New("some peers did not get their queued messages")

// Kind is a socket type. PUB and XPUB send to subscribers, and pair only with SUB and XSUB.
type Kind int

// The socket types. XPUB reports subscriptions to its owner, who must Receive them or the socket's readers
// eventually block. XSUB differs from SUB only in name.
const (
	Pub Kind = iota
	Sub
	XPub
	XSub
)

func (k Kind) String() string {
	switch k {
	case Pub:
		return "PUB"
	case Sub:
		return "SUB"
	case XPub:
		return "XPUB"
	case XSub:
		return "XSUB"
	}
	return fmt.Sprintf("Kind(%d)", int(k))
}

func (k Kind) publishes() bool { return k == Pub || k == XPub }

// isCompatibleWith reports whether a peer's Socket-Type is compatible with k.
func (k Kind) isCompatibleWith(socketType string) bool {
	if k.publishes() {
		return socketType == "SUB" || socketType == "XSUB"
	}
	return socketType == "PUB" || socketType == "XPUB"
}

// Options configures a socket. Zero values select the defaults.
type Options struct {
	Kind Kind

	// SendHighWater limits each peer's queue in messages, including those being written (default 1000).
	// SendHighWaterBytes limits it in bytes (default 64 MiB; one message always fits). Further messages are dropped
	// for that peer.
	SendHighWater      int
	SendHighWaterBytes int

	// ReceiveHighWater limits the messages waiting for Receive (default 1000; one batch always fits).
	// ReceiveHighWaterBytes limits their size (default 64 MiB). At either limit reading stops, which applies TCP
	// backpressure.
	ReceiveHighWater      int
	ReceiveHighWaterBytes int

	MaxMessage int    // Maximum total size of a received message's frames (default 64 MiB). A larger message closes the connection.
	MaxPeers   int    // Maximum number of accepted connections (default 4096). Further connections are closed at once.
	Welcome    []byte // For XPub: a single-frame message that every subscriber receives first, regardless of its subscriptions.

	HandshakeTimeout time.Duration // The default is 30 s.
	ReconnectMin     time.Duration // Initial reconnect backoff (100 ms), doubled after each failure.
	ReconnectMax     time.Duration // Maximum backoff (5 s). Jitter adds up to half.
	Linger           time.Duration // How long Close and Disconnect wait for queued messages to be sent (default 1 s; negative: no wait).
	Heartbeat        Heartbeat

	Curve *Curve // Nil selects NULL: no authentication or encryption.

	// Dial and Listen replace those of package net.
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)
	Listen func(network, address string) (net.Listener, error)

	Log *slog.Logger // Nil disables logging. Events that a peer can cause are logged at Debug level.
}

// Heartbeat configures PINGs that detect dead peers (RFC 37).
type Heartbeat struct {
	Interval time.Duration // Time between PINGs; 0 disables them.
	Timeout  time.Duration // A peer silent for Interval plus Timeout is disconnected (default Interval).
	TTL      time.Duration // Silence after which the peer should disconnect; 0: never. At most 6553.5 s.
}

const (
	defaultHighWater      = 1000
	defaultHighWaterBytes = 64 << 20
	defaultMaxMessage     = 64 << 20
	defaultMaxPeers       = 4096
	defaultHandshake      = 30 * time.Second
	defaultReconnectMin   = 100 * time.Millisecond
	defaultReconnectMax   = 5 * time.Second
	defaultLinger         = time.Second
	dialTimeout           = 10 * time.Second
)

func (o *Options) setDefaults() {
	setDefault(&o.SendHighWater, defaultHighWater)
	setDefault(&o.SendHighWaterBytes, defaultHighWaterBytes)
	setDefault(&o.ReceiveHighWater, defaultHighWater)
	setDefault(&o.ReceiveHighWaterBytes, defaultHighWaterBytes)
	setDefault(&o.MaxMessage, defaultMaxMessage)
	setDefault(&o.MaxPeers, defaultMaxPeers)
	setDefault(&o.HandshakeTimeout, defaultHandshake)
	setDefault(&o.ReconnectMin, defaultReconnectMin)
	setDefault(&o.ReconnectMax, defaultReconnectMax)
	setDefault(&o.Linger, defaultLinger)
	setDefault(&o.Heartbeat.Timeout, o.Heartbeat.Interval)
	if o.Dial == nil {
		// Retry an unresponsive address before the kernel's connect timeout.
		o.Dial = (&net.Dialer{Timeout: dialTimeout}).DialContext
	}
	if o.Listen == nil {
		o.Listen = net.Listen
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
}

func setDefault[T comparable](p *T, value T) {
	var zero T
	if *p == zero {
		*p = value
	}
}

// Socket is one ZeroMQ socket. Its methods may be called by several goroutines.
type Socket struct {
	options Options
	log     *slog.Logger
	inbox   *inbox
	running sync.WaitGroup // Every goroutine of the socket.
	counts  counters

	mu            sync.Mutex
	closed        bool
	listeners     map[string]net.Listener
	connectors    map[string]*connector
	peers         map[*Peer]struct{} // All connections, including those still in the handshake.
	accepted      int                // The number of peers that were accepted rather than dialed.
	subscriptions trie[[]*Peer]      // In a publisher, the subscribed peers by prefix.
	wantsSize     int                // Total size of all peers' subscriptions in bytes.
	send          uint64             // Number of the message that is being sent; see Peer.sent.
	matched       []*Peer            // Peers that match that message.
	touched       []*Peer            // Peers whose queues are locked during the send.
	wanted        map[string]int     // In a subscriber, the subscription count per prefix.

	filter struct {
		sync.RWMutex
		prefixes trie[struct{}] // The keys of wanted.
	}
}

type counters struct {
	sent, received, dropped, filtered, malformed, refused atomic.Uint64
}

// Stats are counts since the socket was made.
type Stats struct {
	Sent      uint64 // Messages queued, once for each peer.
	Dropped   uint64 // Messages not queued because a peer's queue was full, once for each peer.
	Received  uint64 // Messages that passed the filter.
	Filtered  uint64 // Messages that matched no current subscription.
	Malformed uint64 // Connections closed for a protocol violation or an incompatible peer.
	Refused   uint64 // Connections closed because MaxPeers was reached.
}

// New returns a socket that is neither bound nor connected. It copies options.
func New(options Options) *Socket {
	options.setDefaults()
	return &Socket{
		options:    options,
		log:        options.Log,
		inbox:      newInbox(options.ReceiveHighWater, options.ReceiveHighWaterBytes),
		listeners:  map[string]net.Listener{},
		connectors: map[string]*connector{},
		peers:      map[*Peer]struct{}{},
		wanted:     map[string]int{},
	}
}

// Stats returns the socket's counters.
func (s *Socket) Stats() Stats {
	c := &s.counts
	return Stats{
		Sent: c.sent.Load(), Dropped: c.dropped.Load(), Received: c.received.Load(),
		Filtered: c.filtered.Load(), Malformed: c.malformed.Load(), Refused: c.refused.Load(),
	}
}

// Peers returns the connections that have completed the handshake, in no particular order.
func (s *Socket) Peers() []*Peer {
	s.mu.Lock()
	defer s.mu.Unlock()
	var ready []*Peer
	for p := range s.peers {
		if p.ready {
			ready = append(ready, p)
		}
	}
	return ready
}

// Receive waits for the next batch: messages that were subscribed to, or, on an
// XPUB, subscriptions. The batch belongs to the caller; see [Batch]. The error is
// [ErrClosed] or the context's cause. A PUB receives nothing.
func (s *Socket) Receive(ctx context.Context) (*Batch, error) { return s.inbox.get(ctx) }

// Flush waits until every queued message, including any queued during the wait, is written to the kernel or lost
// with its connection. The error is the context's cause.
func (s *Socket) Flush(ctx context.Context) error {
	for _, p := range s.Peers() {
		empty := func() bool { return p.queue.bytes == 0 }
		if err := p.queue.await(ctx, empty); err != nil {
			return err
		}
	}
	return nil
}

// Close stops accepting, dialing and receiving. It sends queued messages for as long as Linger and the context
// allow, and a publisher waits that long for its peers to read everything. It returns an error if messages were
// lost. All goroutines have exited when it returns.
func (s *Socket) Close(ctx context.Context) error {
	s.beginClose()
	s.inbox.close()
	done := make(chan struct{})
	go func() {
		s.running.Wait()
		close(done)
	}()
	linger := time.NewTimer(max(s.options.Linger, 0))
	defer linger.Stop()
	select {
	case <-done:
		return nil
	case <-linger.C:
	case <-ctx.Done():
	}
	unsent := s.closeAllNow()
	<-done
	if unsent > 0 {
		return fmt.Errorf("zmtp: close: %w: %d messages", ErrUnsent, unsent)
	}
	return nil
}

// beginClose closes the listeners and connectors, and starts closing the connections.
func (s *Socket) beginClose() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, l := range s.listeners {
		_ = l.Close()
	}
	for _, c := range s.connectors {
		c.cancel()
	}
	for p := range s.peers {
		p.finishLocked()
	}
}

// closeAllNow closes all connections immediately and returns the number of messages that were still queued.
func (s *Socket) closeAllNow() (unsent int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for p := range s.peers {
		unsent += p.queue.queued()
		p.closeNow()
	}
	return unsent
}
