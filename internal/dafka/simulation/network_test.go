package simulation

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
)

// simulation is a set of nodes that publish and subscribe as in ZeroMQ. Each connection preserves order, drops
// messages when its queue is full, and loses all queued messages when it breaks. A tower, while it is up, announces
// nodes to each other.
type simulation struct {
	events map[string]int // What has happened, so that a simulation in which nothing happens cannot pass.
	t      testing.TB
	seed   uint64
	rng    *rand.Rand
	now    time.Time

	nodes       []*node  // The running nodes.
	free        []string // Endpoints that stopped nodes have freed for reuse.
	connections []*connection
	tower       bool
	// faultsStopped is set once no more faults are injected.
	faultsStopped bool
	nodeCount     int // A counter for node names.
	queueLimit    int // The queue limit of a connection, in messages.
	frames        []byte

	stores      []*store
	producers   []*producer
	consumers   []*consumer
	publisher   *publisher
	bridge      *bridge // Nil in some seeds.
	published   map[record]bool
	publishedAt map[string]time.Time // By content.
	storedBy    map[record]map[string]bool
	expired     map[rfc46.Partition]uint64 // The highest start that any store has had.
	deleted     map[record]bool            // The records that were old enough when a store's start passed them.
	asked       map[string]bool            // The addresses for which a node has had reason to ask for an epoch that no store has.
	rolledBack  map[string]bool            // The addresses of the producers that were rolled back.
	topics      []string
	minAcks     int
	retention   time.Duration
	destroys    bool // Stores lose records.
	rollsBack   bool // Producers' volumes return to snapshots.
	// confirmsNothing makes producers miss every rollback, as they do if their stores have never met.
	confirmsNothing bool
	// loss is the probability that a message is lost, in thousandths.
	loss int
}

// node is what all roles have in common.
type node struct {
	w           *simulation
	address     string
	endpoint    string
	peers       *rfc46.Peers
	connections map[string]*connection // Its subscriber connections, by endpoint.
	stalled     bool                   // The node is not reading at present.
	prefixes    [][]byte
	// subscribed is nil for nodes that do not see subscriptions.
	subscribed func(prefix []byte)
	handle     func(m *rfc46.Message, content []byte, from string)
	tick       func()
	gone       func(address string)
}

// connection links a subscriber (to) with the publisher (from) at an endpoint.
type connection struct {
	to       *node
	endpoint string
	peer     string // The publisher's address according to its beacon.
	from     *node  // Nil while there is no connection.
	queue    []queuedMessage
}

type queuedMessage struct{ frame, content []byte }

func (w *simulation) fatalf(format string, args ...any) {
	w.t.Helper()
	w.t.Fatalf("seed %d: %s", w.seed, fmt.Sprintf(format, args...))
}

// shouldFail returns true one time in n, while faults are injected.
func (w *simulation) shouldFail(n int) bool { return !w.faultsStopped && w.rng.IntN(n) == 0 }

func (w *simulation) newNode(kind, address string, prefixes [][]byte) *node {
	w.nodeCount++
	n := &node{w: w, prefixes: prefixes, address: address, endpoint: fmt.Sprintf("tcp://%s-%d:1", kind, w.nodeCount), connections: map[string]*connection{}}
	if len(w.free) > 0 && w.rng.IntN(2) == 0 {
		at := w.rng.IntN(len(w.free))
		n.endpoint = w.free[at]
		w.free = slices.Delete(w.free, at, at+1)
		w.events["reused"]++
	}
	n.peers = rfc46.NewPeers(w.now, rfc46.PeersOptions{Address: n.address})
	w.nodes = append(w.nodes, n)
	return n
}

// kill stops a node without notifying its peers.
func (w *simulation) kill(n *node) {
	w.nodes = slices.DeleteFunc(w.nodes, func(o *node) bool { return o == n })
	w.free = append(w.free, n.endpoint)
	w.connections = slices.DeleteFunc(w.connections, func(l *connection) bool { return l.to == n })
	for _, l := range w.connections {
		if l.from == n {
			l.from, l.queue = nil, nil
		}
	}
}

func (w *simulation) at(endpoint string) *node {
	for _, n := range w.nodes {
		if n.endpoint == endpoint {
			return n
		}
	}
	return nil
}

// publish sends a message to all subscribers.
func (n *node) publish(sends []rfc46.Send) {
	w := n.w
	for i := range sends {
		w.frames = rfc46.Append(w.frames[:0], &sends[i].Message)
		frame := bytes.Clone(w.frames)
		for _, l := range w.connections {
			if l.from == n && l.to.wants(frame) {
				w.post(l, queuedMessage{frame, sends[i].Content})
			}
		}
	}
}

func (w *simulation) post(l *connection, it queuedMessage) {
	switch {
	case w.faultsStopped:
	case len(l.queue) >= w.queueLimit:
		w.events["dropped"]++
		return
	case w.rng.IntN(1000) < w.loss:
		w.events["lost"]++
		return
	case w.rng.IntN(100) == 0:
		w.events["doubled"]++
		l.queue = append(l.queue, it)
	}
	l.queue = append(l.queue, it)
}

func (n *node) wants(frame []byte) bool {
	return slices.ContainsFunc(n.prefixes, func(p []byte) bool { return bytes.HasPrefix(frame, p) })
}

// connect establishes a connection if a node listens at the endpoint.
func (w *simulation) connect(l *connection) {
	if l.from = w.at(l.endpoint); l.from == nil {
		return
	}
	for _, prefix := range l.to.prefixes {
		l.from.notifySubscription(prefix)
	}
}

func (n *node) notifySubscription(prefix []byte) {
	if n.subscribed != nil && !n.w.shouldFail(30) {
		n.subscribed(prefix)
	}
}

// deliver delivers the oldest message of a connection.
func (w *simulation) deliver(l *connection) {
	it := l.queue[0]
	l.queue = l.queue[1:]
	var m rfc46.Message
	frames := [][]byte{it.frame, it.content}
	if !rfc46.Kind(it.frame[0]).HasContent() {
		frames = frames[:1]
	}
	content, err := m.ParseFrames(frames)
	if err != nil {
		w.fatalf("%x: %v", it.frame, err)
	}
	if m.Kind == rfc46.Fetch {
		w.events["fetches"]++
	}
	if *trace {
		w.t.Logf("%s %s <- %s: %c %s %s %d +%d first %d age %d %+v %+v %s",
			w.now.Format("04:05.000"), l.to.address, l.peer, m.Kind, m.Topic, m.Address, m.Sequence, m.Count, m.First, m.Age, m.Epoch, m.Detail, content)
	}
	if m.Kind == rfc46.GetBranch {
		w.events["branch for the bridge"]++
	}
	if m.Kind == rfc46.GetEpoch && !w.asked[string(m.Topic)] {
		w.asked[string(m.Topic)] = w.isGone(rfc46.Partition{Subject: string(m.Subject), Address: string(m.Topic)}, m.Sequence)
	}
	l.to.handle(&m, content, l.peer)
}

// runTimers runs a node's due timers and applies its peer effects.
func (n *node) runTimers() {
	n.peers.Tick(n.w.now)
	n.applyPeerEffects()
	n.tick()
}

func (n *node) applyPeerEffects() {
	w := n.w
	out := n.peers.Drain()
	gone, come, renamed, beacon := slices.Clone(out.Disconnect), slices.Clone(out.Connect), slices.Clone(out.Renamed), out.Beacon
	for _, p := range gone {
		l := n.connections[p.Endpoint]
		delete(n.connections, p.Endpoint)
		w.connections = slices.DeleteFunc(w.connections, func(o *connection) bool { return o == l })
		if n.gone != nil {
			n.gone(p.Address)
		}
		w.events["disconnects"]++
	}
	for _, p := range come {
		l := &connection{to: n, endpoint: p.Endpoint, peer: p.Address}
		n.connections[p.Endpoint] = l
		w.connections = append(w.connections, l)
	}
	for _, p := range renamed {
		n.connections[p.Endpoint].peer = p.Address
	}
	if beacon && w.tower {
		w.announce(rfc46.Peer{Address: n.address, Endpoint: n.endpoint})
	}
}

// announce makes the tower announce a node to all nodes.
func (w *simulation) announce(p rfc46.Peer) {
	for _, n := range slices.Clone(w.nodes) {
		if w.at(n.endpoint) == n && !w.shouldFail(10) {
			n.peers.Handle(w.now, p)
			n.applyPeerEffects()
		}
	}
}

// breakConnection closes a random connection and drops its queued messages.
func (w *simulation) breakConnection() {
	if len(w.connections) > 0 {
		l := w.connections[w.rng.IntN(len(w.connections))]
		l.from, l.queue = nil, nil
		w.events["broken"]++
	}
}

// step performs one random action.
func (w *simulation) step() {
	switch w.rng.IntN(10) {
	case 0, 1, 2, 3, 4, 5:
		w.stepConnection()
	case 6:
		w.advance(time.Duration(w.rng.IntN(300)) * time.Millisecond)
	case 7:
		w.stepProducer()
	case 8:
		w.stores[w.rng.IntN(len(w.stores))].turn()
	default:
		w.injectFault()
	}
}

// stepConnection delivers a few messages of a random connection, or establishes it.
func (w *simulation) stepConnection() {
	first := w.rng.IntN(len(w.connections) + 1)
	for i := range w.connections {
		l := w.connections[(first+i)%len(w.connections)]
		if l.from == nil && w.at(l.endpoint) != nil {
			w.connect(l)
			return
		}
		if len(l.queue) > 0 && !l.to.stalled {
			for range min(1+w.rng.IntN(20), len(l.queue)) {
				w.deliver(l)
			}
			return
		}
	}
}

func (w *simulation) advance(d time.Duration) {
	w.now = w.now.Add(d)
	for _, n := range slices.Clone(w.nodes) {
		n.runTimers()
	}
}

// runQuietly delivers all messages, without faults, for the given time.
func (w *simulation) runQuietly(d time.Duration) {
	for until := w.now.Add(d); w.now.Before(until); {
		for w.settle() {
		}
		w.advance(time.Second)
	}
}

// settle delivers all queued messages and reports whether there were any.
func (w *simulation) settle() (moved bool) {
	for _, l := range slices.Clone(w.connections) {
		if l.from == nil {
			w.connect(l)
		}
		for len(l.queue) > 0 {
			moved = true
			w.deliver(l)
		}
	}
	for _, s := range w.stores {
		if s.turn() {
			moved = true
		}
	}
	return moved
}
