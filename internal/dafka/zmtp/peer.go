package zmtp

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"
)

// Peer is one connection. A reconnection to the same endpoint is a new Peer.
type Peer struct {
	socket   *Socket
	endpoint string
	remote   net.Addr
	conn     net.Conn
	queue    *queue
	closed   atomic.Bool // Set to stop delivery from this peer.

	// Owned by the reader goroutine.
	in            reader
	minor         byte // The peer's ZMTP 3 minor version.
	cipher        cipher
	batch         *Batch // Nil if nothing has arrived since the last delivery.
	lastBatchSize int    // Message count of the last batch.
	size          int    // Size of the incomplete message.
	pending       bool   // More frames of the message follow.

	key *Key // The peer's CURVE public key, or nil. Written during the handshake.

	// Guarded by Socket.mu.
	ready              bool           // The handshake is over.
	sent               uint64         // Number of the last message that matched this peer.
	touched            bool           // The peer's queue is locked; see Socket.touched.
	subscriptionCounts map[string]int // Subscription count per prefix.
	wantsSize          int
	deadline           *time.Timer // Closes the connection after Disconnect.
}

// Endpoint returns the endpoint passed to Connect, or "" for an accepted connection.
func (p *Peer) Endpoint() string { return p.endpoint }

// Remote returns the peer's network address.
func (p *Peer) Remote() net.Addr { return p.remote }

// Key returns the peer's CURVE-authenticated public key, or nil without CURVE.
func (p *Peer) Key() *Key { return p.key }

// Queued returns the number of messages that are queued for this peer or being written.
func (p *Peer) Queued() int { return p.queue.queued() }

func (p *Peer) String() string {
	if p.endpoint != "" {
		return p.endpoint
	}
	return p.remote.String()
}

// serve runs a connection until it ends, and reports whether the handshake
// succeeded.
func (s *Socket) serve(conn net.Conn, endpoint string) bool {
	p := s.admit(conn, endpoint)
	if p == nil {
		_ = conn.Close()
		return false
	}
	p.sendGreeting()
	written := make(chan struct{})
	go func() {
		defer close(written)
		p.write()
	}()
	err := p.read()
	_ = conn.Close()
	p.queue.abort()
	<-written
	ready := s.removePeer(p)
	s.log.Debug("connection closed", "peer", p.String(), "err", err)
	if errors.Is(err, ErrMalformed) || errors.Is(err, errNotAllowed) {
		s.counts.malformed.Add(1)
	}
	return ready
}

// admit registers a connection as a peer. It returns nil if the connection is no longer wanted or MaxPeers is
// reached.
func (s *Socket) admit(conn net.Conn, endpoint string) *Peer {
	p := &Peer{
		socket: s, endpoint: endpoint, remote: conn.RemoteAddr(), conn: conn,
		queue:              newQueue(s.options.SendHighWater, s.options.SendHighWaterBytes),
		in:                 reader{conn: conn},
		subscriptionCounts: map[string]int{},
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || endpoint != "" && s.connectors[endpoint] == nil {
		return nil
	}
	if endpoint == "" {
		if s.accepted == s.options.MaxPeers {
			s.counts.refused.Add(1)
			return nil
		}
		s.accepted++
	}
	s.peers[p] = struct{}{}
	return p
}

// removePeer removes a peer and its subscriptions.
func (s *Socket) removePeer(p *Peer) (ready bool) {
	s.mu.Lock()
	delete(s.peers, p)
	if p.endpoint == "" {
		s.accepted--
	}
	if p.deadline != nil {
		p.deadline.Stop()
	}
	ready = p.ready
	s.mu.Unlock()
	s.cancelSubscriptions(p)
	return ready
}

// write is the writer's goroutine.
func (p *Peer) write() {
	if err := p.queue.write(p.conn); err != nil {
		p.queue.abort()
		_ = p.conn.Close()
		return
	}
	// Everything is written. Half-close the connection so that the peer reads to the end. The reader goroutine stops
	// when the peer closes its side.
	if half, ok := p.conn.(interface{ CloseWrite() error }); !ok || half.CloseWrite() != nil {
		_ = p.conn.Close()
	}
}

// finishLocked closes a connection. A publisher sends its queue first. Socket.mu must be held.
func (p *Peer) finishLocked() {
	if p.ready && p.socket.options.Kind.publishes() {
		p.queue.end()
	} else {
		p.closeNow()
	}
}

// closeNow ends a connection at once.
func (p *Peer) closeNow() {
	p.closed.Store(true)
	_ = p.conn.Close()
	p.queue.abort()
	p.socket.inbox.wake()
}

// read is the reader's goroutine.
func (p *Peer) read() error {
	if err := p.handshake(); err != nil {
		p.reject(err)
		return fmt.Errorf("handshake: %w", err)
	}
	if err := p.socket.attach(p); err != nil {
		return err
	}
	o := &p.socket.options
	if o.Heartbeat.Interval > 0 {
		p.in.idle = o.Heartbeat.Interval + o.Heartbeat.Timeout
		stop := p.startPings()
		defer stop()
	}
	p.in.before = p.deliver
	p.in.limit = o.MaxMessage
	if o.Kind.publishes() {
		p.in.limit = maxRequest
	}
	if p.cipher != nil {
		p.in.limit += p.cipher.sealedSize(0)
	}
	for {
		if err := p.readFrame(); err != nil {
			p.deliver()
			return err
		}
	}
}

func (p *Peer) readFrame() error {
	f, err := p.in.next()
	if err != nil {
		return err
	}
	if p.cipher != nil {
		if f, err = p.cipher.open(f.body); err != nil {
			return err
		}
	}
	switch {
	case f.command():
		return p.handleCommand(f.body)
	case p.socket.options.Kind.publishes():
		return p.handleRequest(f)
	default:
		return p.handleMessage(f)
	}
}

func (p *Peer) handleCommand(body []byte) error {
	name, rest, err := parseCommand(body)
	if err != nil {
		return err
	}
	switch name {
	case commandSubscribe, commandCancel:
		if p.socket.options.Kind.publishes() {
			return p.subscribe(rest, name == commandSubscribe)
		}
	case commandPing:
		return p.pong(rest)
	case commandError:
		return peerError(rest)
	}
	return nil // Ignore PONG and unknown commands.
}

// pong responds to a PING. rest holds a TTL in tenths of a second, followed by a context. If the peer is then silent
// for the TTL, it is disconnected.
func (p *Peer) pong(rest []byte) error {
	if len(rest) < 2 {
		return fmt.Errorf("%w: a PING of %d bytes", ErrMalformed, len(rest))
	}
	ttl := time.Duration(binary.BigEndian.Uint16(rest)) * (time.Second / 10)
	if ttl > 0 && (p.in.idle == 0 || ttl < p.in.idle) {
		p.in.idle = ttl
	}
	context := rest[2:min(len(rest), 2+maxPingContext)]
	p.queue.heartbeat(appendCommand(nil, commandPong, context))
	return nil
}

// startPings sends a PING in each interval until stop is called.
func (p *Peer) startPings() (stop func()) {
	h := p.socket.options.Heartbeat
	tenths := min(h.TTL/(time.Second/10), 1<<16-1)
	ping := appendCommand(nil, commandPing, binary.BigEndian.AppendUint16(nil, uint16(tenths)))
	done := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		ticks := time.NewTicker(h.Interval)
		defer ticks.Stop()
		for {
			select {
			case <-done:
				return
			case <-ticks.C:
				p.queue.heartbeat(ping)
			}
		}
	}()
	return func() {
		close(done)
		<-ended
	}
}
