// Package peers holds the connections of this node to other nodes, and knows who
// does not answer. It never knows what a request means, or which node has which
// address.
//
// An address that did not answer is left alone for a while that doubles: who asks
// for it meanwhile is told at once. Then one tries again, and only he waits.
package peers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

// Errors of Ask, besides those of package conn.
var (
	// ErrAway says that a peer did not answer a moment ago, and was not asked.
	ErrAway = errors.New("peers: no answer from there lately")
	// ErrElsewhere says that Forget was called while the peer was asked.
	ErrElsewhere = errors.New("peers: the node is not there any more")
	// ErrClosed says that Close was called.
	ErrClosed = errors.New("peers: closed")
)

// Options of Peers. The zero value is usable.
type Options struct {
	// ClientID and SoftwareVersion are what peers see of this node.
	ClientID, SoftwareVersion string
	// Dial opens a connection; nil means TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Login says how to log in at an address, and must not wait. Nil, or an answer of nil, is not at all.
	Login func(address string) sasl.Mechanism
	// ConnectTimeout bounds dialling and the first exchange; 0 means 10 s.
	ConnectTimeout time.Duration
	// RequestTimeout bounds what Ask takes in all; 0 means 30 s, as in Kafka. Who does
	// not answer in time has failed, so no request may ask for longer.
	RequestTimeout time.Duration
	// Backoff is for how long an address is left alone that did not answer, MaxBackoff
	// what that grows to; 0 means 50 ms and 1 s, as in Kafka's clients.
	Backoff, MaxBackoff time.Duration
	// Reuse says that of each peer one goroutine asks for records, and is done with an
	// answer when it asks again: see [conn.Options].
	Reuse bool
}

// SoftwareName is how a node names itself to others, and is not a client to them.
const SoftwareName = "barnabas-node"

// maxIdle is how many addresses are remembered that nobody uses: nodes change
// theirs, and clusters have fewer nodes.
const maxIdle = 256

// Peers are the connections to other nodes. Its methods may be called by many
// goroutines at once.
type Peers struct {
	opts Options
	mu   struct {
		lockorder.Mutex[lockorder.Peers]
		closed bool
		peers  map[string]*peer
		// retired have requests under way, and get no more. With each stands its address.
		retired map[*peer]string
	}
	closing sync.WaitGroup // Connections that are forgotten.
}

// peer is what is known of one address. The lock of Peers guards it.
type peer struct {
	lanes    [lanes]*conn.Conn
	used     time.Time   // The last request's end.
	failures int         // Since the last answer.
	until    time.Time   // Left alone till then.
	trying   [lanes]bool // Somebody looks whether it is back.
	why      error       // Of the last failure.
	// asking are the requests under way, by what ends them.
	asking map[*context.CancelCauseFunc]struct{}
}

// New returns Peers without connections.
func New(o Options) *Peers {
	if o.Backoff <= 0 {
		o.Backoff = 50 * time.Millisecond
	}
	if o.MaxBackoff <= 0 {
		o.MaxBackoff = time.Second
	}
	if o.RequestTimeout <= 0 {
		o.RequestTimeout = 30 * time.Second
	}
	p := &Peers{opts: o}
	p.mu.peers, p.mu.retired = map[string]*peer{}, map[*peer]string{}
	return p
}

// Ask sends a request and returns the answer. An error says nothing about whether
// the peer acted, except ErrAway: it was not asked. A peer answers in order, so what
// may wait there has a connection of its own: see laneOf.
func (p *Peers) Ask(ctx context.Context, address string, q wire.Request) (wire.Response, error) {
	l := laneOf(q)
	asking, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	x, err := p.begin(address, l, &giveUp)
	if err != nil {
		return nil, err
	}
	late, cancel := context.WithTimeout(asking, p.opts.RequestTimeout)
	defer cancel()
	answer, err := x.lanes[l].Do(late, q)
	p.end(late, x, l, &giveUp, err)
	if err != nil && errors.Is(context.Cause(asking), ErrElsewhere) {
		err = ErrElsewhere
	}
	return answer, err
}

// Forget ends all connections to an address, and the requests under way: the node that was
// there is elsewhere by now, or has begun a new life, and the old one may never answer.
func (p *Peers) Forget(address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.retireLocked(address)
	for x, at := range p.mu.retired {
		if at != address {
			continue
		}
		for giveUp := range x.asking {
			(*giveUp)(ErrElsewhere)
		}
		p.dropLocked(x)
	}
}

// Redial has new connections made for all that is asked from now on. The old ones end when
// their requests are answered.
func (p *Peers) Redial() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for address := range p.mu.peers {
		p.retireLocked(address)
	}
}

func (p *Peers) retireLocked(address string) {
	x := p.mu.peers[address]
	if x == nil {
		return
	}
	delete(p.mu.peers, address)
	if p.mu.retired[x] = address; len(x.asking) == 0 {
		p.dropLocked(x)
	}
}

// dropLocked ends the connections of a peer, if it is retired.
func (p *Peers) dropLocked(x *peer) {
	if _, ok := p.mu.retired[x]; ok {
		delete(p.mu.retired, x)
		p.closing.Go(x.close)
	}
}

// As is an answer of the type that belongs to the request.
func As[A wire.Response](a wire.Response, err error) (answer A, _ error) {
	if err != nil {
		return answer, err
	}
	answer, ok := a.(A)
	if !ok {
		err = fmt.Errorf("peers: answered with %T", a)
	}
	return answer, err
}

// lane says which of a peer's connections a request takes. One is dialled when it is
// first used.
type lane int

const (
	soon       lane = iota // Heartbeats, votes, and what waits for the metadata log at most.
	copying                // Waits for records.
	reporting              // Says what is here, while the copier waits for records.
	clients                // Waits for what a client wants.
	committing             // Waits until partitions have committed.
	verifying              // Waits for the coordinator of a transaction.
	lanes
)

func laneOf(q wire.Request) lane {
	switch q.Key() {
	case wire.FetchKey:
		// One without topics belongs behind the one that waits, and has it answered.
		if f, ok := q.(*wire.FetchRequest); ok && f.MaxWaitMs <= 0 && f.SessionEpoch < 0 && len(f.Topics) > 0 {
			return reporting
		}
		return copying
	case wire.FetchSnapshotKey:
		return copying
	case wire.EnvelopeKey, wire.MetadataKey, wire.FindCoordinatorKey:
		return clients
	case wire.WriteTxnMarkersKey:
		return committing
	case wire.AddPartitionsToTxnKey:
		return verifying
	}
	return soon
}

// Close ends all connections; requests under way fail. It returns when their
// goroutines are gone.
func (p *Peers) Close() {
	p.mu.Lock()
	p.mu.closed = true
	for address := range p.mu.peers {
		p.retireLocked(address)
	}
	for x := range p.mu.retired {
		p.dropLocked(x)
	}
	p.mu.Unlock()
	p.closing.Wait()
}

func (p *Peers) connect(address string) *peer {
	x := &peer{asking: map[*context.CancelCauseFunc]struct{}{}}
	var login sasl.Mechanism
	if p.opts.Login != nil {
		login = p.opts.Login(address)
	}
	for i := range x.lanes {
		x.lanes[i] = conn.New(address, conn.Options{
			ClientID: p.opts.ClientID, SoftwareName: SoftwareName, SoftwareVersion: p.opts.SoftwareVersion,
			Dial: p.opts.Dial, SASL: login, ConnectTimeout: p.opts.ConnectTimeout, Reuse: p.opts.Reuse && lane(i) == copying,
		})
	}
	return x
}

func (x *peer) close() {
	for _, c := range x.lanes {
		c.Close()
	}
}

// begin returns the peer if it may be asked.
func (p *Peers) begin(address string, l lane, giveUp *context.CancelCauseFunc) (*peer, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.closed {
		return nil, ErrClosed
	}
	x := p.mu.peers[address]
	if x == nil {
		p.forgetLocked()
		x = p.connect(address)
		p.mu.peers[address] = x
	}
	if x.failures > 0 {
		if x.trying[l] || time.Now().Before(x.until) {
			return nil, fmt.Errorf("%w: %s: %w", ErrAway, address, x.why)
		}
		x.trying[l] = true
	}
	x.asking[giveUp] = struct{}{}
	return x, nil
}

// forgetLocked makes place for one more address. Connections that nobody uses are
// closed by the peer at last, or are closed already.
func (p *Peers) forgetLocked() {
	if len(p.mu.peers) < maxIdle {
		return
	}
	oldest := ""
	for address, x := range p.mu.peers {
		if len(x.asking) == 0 && (oldest == "" || x.used.Before(p.mu.peers[oldest].used)) {
			oldest = address
		}
	}
	p.retireLocked(oldest)
}

// end notes what the outcome of a request says of the peer.
func (p *Peers) end(ctx context.Context, x *peer, l lane, giveUp *context.CancelCauseFunc, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if delete(x.asking, giveUp); len(x.asking) == 0 {
		p.dropLocked(x)
	}
	x.used = now
	x.trying[l] = false
	switch {
	case err == nil || errors.Is(err, conn.ErrUnsupported):
		x.failures, x.why = 0, nil
	case errors.Is(ctx.Err(), context.Canceled) || errors.Is(err, conn.ErrClosed):
		// The asker's affair.
	case now.Before(x.until): // One of several that failed together.
	default:
		x.until = now.Add(min(p.opts.MaxBackoff, p.opts.Backoff<<min(x.failures, 16)))
		x.failures++
		x.why = err
	}
}
