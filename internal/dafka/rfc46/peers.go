package rfc46

import (
	"slices"
	"strings"
	"time"
)

// PeersOptions configures [Peers]. Zero values select the defaults.
type PeersOptions struct {
	Address  string        // This node's address.
	Interval time.Duration // Beacon interval (default 1 s).
	Timeout  time.Duration // Peer expiry after its last beacon (default 4 s).
	// MaxPeers limits the connected peers (default 4096). Further peers are ignored and counted.
	MaxPeers int
}

// PeersEffects holds the actions that [Peers] requests of its driver.
type PeersEffects struct {
	// Beacon tells the driver to send this node's beacon.
	Beacon bool
	// Connect and Disconnect apply to all subscriber sockets.
	Connect, Disconnect []Peer
	// Renamed lists connected endpoints that now belong to a different node. Sockets reconnect automatically.
	Renamed []Peer
}

// Peers tracks the nodes announced by beacons. As in the C implementation, peers are keyed by endpoint, so a node
// that returns at the same endpoint within the timeout is never disconnected.
//
//	           beacon: connect             no beacon for Timeout: disconnect
//	(unknown) ─────────────────▶ connected ───────────────────────────────▶ (unknown)
//	                              │  ▲
//	                              └──┘ beacon
type Peers struct {
	opts     PeersOptions
	known    map[string]*peerState // Keyed by endpoint.
	beaconAt time.Time
	sweepAt  time.Time
	ignored  uint64
	out      PeersEffects
}

type peerState struct {
	address string
	expires time.Time
}

// sweepInterval is the interval between checks for expired peers.
const sweepInterval = time.Second

// NewPeers returns the peers of a node that is about to send its first beacon.
func NewPeers(now time.Time, o PeersOptions) *Peers {
	o.Interval = orDuration(o.Interval, time.Second)
	o.Timeout = orDuration(o.Timeout, 4*time.Second)
	o.MaxPeers = orDefault(o.MaxPeers, 4096)
	return &Peers{opts: o, known: map[string]*peerState{}, beaconAt: now, sweepAt: now.Add(sweepInterval)}
}

// Handle processes a tower's announcement. If the peer is new, this node sends a beacon immediately, so that the
// peer discovers it without waiting for the next interval.
func (p *Peers) Handle(now time.Time, peer Peer) {
	if peer.Address == p.opts.Address {
		return
	}
	expires := now.Add(p.opts.Timeout)
	if known := p.known[peer.Endpoint]; known != nil {
		if known.address != peer.Address {
			p.out.Renamed = append(p.out.Renamed, peer)
			p.out.Beacon = true
		}
		known.address, known.expires = peer.Address, expires
		return
	}
	if len(p.known) >= p.opts.MaxPeers {
		p.ignored++
		return
	}
	p.known[peer.Endpoint] = &peerState{address: peer.Address, expires: expires}
	p.out.Connect = append(p.out.Connect, peer)
	p.out.Beacon = true
}

// Tick runs the timers that are due.
func (p *Peers) Tick(now time.Time) {
	if !now.Before(p.beaconAt) {
		p.beaconAt = now.Add(p.opts.Interval)
		p.out.Beacon = true
	}
	if now.Before(p.sweepAt) {
		return
	}
	p.sweepAt = now.Add(min(sweepInterval, p.opts.Timeout))
	first := len(p.out.Disconnect)
	for endpoint, known := range p.known {
		if !now.Before(known.expires) {
			p.out.Disconnect = append(p.out.Disconnect, Peer{Address: known.address, Endpoint: endpoint})
			delete(p.known, endpoint)
		}
	}
	slices.SortFunc(p.out.Disconnect[first:], byEndpoint)
}

func byEndpoint(a, b Peer) int { return strings.Compare(a.Endpoint, b.Endpoint) }

// Deadline returns when Tick must next be called.
func (p *Peers) Deadline() time.Time { return earlier(p.beaconAt, p.sweepAt) }

// Drain returns the pending effects. The driver applies Disconnect before Connect. They are valid until the next
// method call.
func (p *Peers) Drain() PeersEffects {
	out := p.out
	p.out = PeersEffects{Connect: out.Connect[:0], Disconnect: out.Disconnect[:0], Renamed: out.Renamed[:0]}
	return out
}

// All returns the peers, sorted by endpoint.
func (p *Peers) All() []Peer {
	all := make([]Peer, 0, len(p.known))
	for endpoint, known := range p.known {
		all = append(all, Peer{Address: known.address, Endpoint: endpoint})
	}
	slices.SortFunc(all, byEndpoint)
	return all
}

// Ignored returns the number of beacons ignored because of MaxPeers.
func (p *Peers) Ignored() uint64 { return p.ignored }
