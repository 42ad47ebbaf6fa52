package dafka

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/barnabas-log/barnabas/internal/dafka/mesh"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/zmtp"
)

// Role is what a node does in a mesh.
type Role string

// The roles. Nodes do not announce theirs, so it is inferred from their subscriptions. A store is two nodes, a
// writer and a reader. A consumer without topics looks like a store's writer.
const (
	RoleProducer    Role = "producer"
	RoleConsumer    Role = "consumer"
	RoleStoreWriter Role = "store-writer"
	RoleStoreReader Role = "store-reader"
	RoleUnknown     Role = "unknown"
)

// NodeInfo is a node as an observer sees it.
type NodeInfo struct {
	Address  string   `json:"address"`
	Endpoint string   `json:"endpoint"`
	Role     Role     `json:"role"`
	Topics   []string `json:"topics,omitempty"` // A consumer's subscription.
}

// PartitionInfo is a partition as an observer sees it.
type PartitionInfo struct {
	Partition
	// Published is one past the last known record. Live reports whether the producer is running.
	Published uint64 `json:"published"`
	Live      bool   `json:"live"`
	// Stored is one past the last record of each store, by the address of its reader.
	Stored map[string]uint64 `json:"stored"`
}

// Lag returns the number of published records that a store lacks.
func (p *PartitionInfo) Lag(store string) uint64 {
	return p.Published - min(p.Published, p.Stored[store])
}

// Observer is a node that only inspects the mesh.
type Observer struct {
	node *mesh.Node

	mu          sync.Mutex
	subscribers map[*zmtp.Peer]*subscriber
	topics      int // The number of topics over all subscribers.
	pruneAt     int // The size of heard at which closed connections are removed.
	partitions  map[Partition]*PartitionInfo
}

// subscriber holds the subscriptions of one connection.
type subscriber struct {
	producer, direct, reader string // The addresses in its subscription prefixes.
	topics                   []string
	records                  bool
}

// Limits on the memory that untrusted peers can make an observer use.
const (
	maxObserved       = 100_000
	maxObservedTopics = 1000    // Limit for each connection.
	maxAllTopics      = 100_000 // Limit for all connections together.
	maxObservedStores = 256     // Limit for each partition.
)

// Observe joins a mesh to inspect it. Its view is complete after one or two beacon intervals.
func Observe(c *Config, log *slog.Logger) (*Observer, error) {
	o := &Observer{subscribers: map[*zmtp.Peer]*subscriber{}, partitions: map[Partition]*PartitionInfo{}}
	mo, err := orDefault(c).meshOptions(orDiscard(log))
	if err != nil {
		return nil, err
	}
	mo.Address, mo.Publisher, mo.HighWater = mesh.NewAddress(), zmtp.XPub, 1000
	prefixes := [][]byte{rfc46.Head.Prefix(""), rfc46.DirectHead.Prefix(mo.Address), rfc46.StoreHello.Prefix(mo.Address)}
	mo.Inlets = []mesh.Inlet{{Prefixes: prefixes, HighWater: 1 << 16, Receive: o.receive}}
	mo.SubscribedBy = o.subscribed
	o.mu.Lock() // The first message must wait until node is set.
	defer o.mu.Unlock()
	o.node, err = mesh.Join(mo)
	return o, err
}

// Stats returns the counters of the observer's node.
func (o *Observer) Stats() Stats { return Stats(o.node.Stats()) }

// Close leaves the mesh.
func (o *Observer) Close(ctx context.Context) error { return o.node.Close(ctx) }

// subscribed records a connection's subscription. A subscriber of GET-HEADS is a store, and is queried. If the
// store cannot reach the observer yet, it sends STORE-HELLO once it can, and is queried again.
func (o *Observer) subscribed(prefix []byte, by *zmtp.Peer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := o.subscribers[by]
	if s == nil {
		if o.pruneLocked(); len(o.subscribers) >= maxObserved {
			return
		}
		s = &subscriber{}
		o.subscribers[by] = s
	}
	if len(prefix) == 0 {
		return
	}
	name := string(prefix[1:])
	switch rfc46.Kind(prefix[0]) {
	case rfc46.Ack:
		s.producer = name
	case rfc46.DirectRecord:
		s.direct = name
	case rfc46.ConsumerHello:
		s.reader = name
	case rfc46.Record:
		s.records = true
		if len(s.topics) < maxObservedTopics && o.topics < maxAllTopics && !slices.Contains(s.topics, name) {
			s.topics = append(s.topics, name)
			o.topics++
		}
	case rfc46.GetHeads:
		o.requestHeadsLocked()
	}
}

// pruneLocked occasionally removes closed connections.
func (o *Observer) pruneLocked() {
	if len(o.subscribers) < o.pruneAt {
		return
	}
	live := map[*zmtp.Peer]bool{}
	for _, p := range o.node.Subscribers() {
		live[p] = true
	}
	for p, s := range o.subscribers {
		if !live[p] {
			o.topics -= len(s.topics)
			delete(o.subscribers, p)
		}
	}
	o.pruneAt = 2*len(o.subscribers) + 64
}

func (o *Observer) requestHeadsLocked() {
	o.node.Publish([]rfc46.Send{{Message: rfc46.Message{Kind: rfc46.GetHeads, Address: []byte(o.node.Address())}}})
}

func (o *Observer) receive(b *zmtp.Batch, from string) {
	defer b.Release()
	o.mu.Lock()
	defer o.mu.Unlock()
	var m rfc46.Message
	for _, frames := range b.Messages {
		if _, err := m.ParseFrames(frames); err != nil {
			o.node.Malformed()
			continue
		}
		switch m.Kind {
		case rfc46.Head, rfc46.DirectHead:
			o.headLocked(&m, from)
		case rfc46.StoreHello:
			o.requestHeadsLocked()
		}
	}
}

func (o *Observer) headLocked(m *rfc46.Message, from string) {
	at := Partition{string(m.Subject), string(m.Address)}
	p := o.partitions[at]
	if p == nil {
		if len(o.partitions) >= maxObserved {
			return
		}
		p = &PartitionInfo{Partition: at, Stored: map[string]uint64{}}
		o.partitions[at] = p
	}
	end := m.Sequence + 1
	p.Published = max(p.Published, end)
	if known, ok := p.Stored[from]; m.Kind == rfc46.DirectHead && from != "" && (ok || len(p.Stored) < maxObservedStores) {
		p.Stored[from] = max(known, end)
	}
}

// Nodes returns the other nodes, sorted by role and address.
func (o *Observer) Nodes() []NodeInfo {
	o.mu.Lock()
	defer o.mu.Unlock()
	roles := o.rolesLocked()
	var nodes []NodeInfo
	for _, p := range o.node.Peers() {
		n := NodeInfo{Address: p.Address, Endpoint: p.Endpoint, Role: RoleUnknown}
		if known, ok := roles[p.Address]; ok {
			n.Role, n.Topics = known.Role, known.Topics
		}
		nodes = append(nodes, n)
	}
	slices.SortFunc(nodes, func(a, b NodeInfo) int {
		return cmp.Or(strings.Compare(string(a.Role), string(b.Role)), strings.Compare(a.Address, b.Address))
	})
	return nodes
}

func (o *Observer) rolesLocked() map[string]NodeInfo {
	roles := map[string]NodeInfo{}
	for _, s := range o.subscribers {
		switch {
		case s.producer != "":
			roles[s.producer] = NodeInfo{Role: RoleProducer}
		case s.reader != "":
			roles[s.reader] = NodeInfo{Role: RoleStoreReader}
		case s.direct != "" && s.records:
			roles[s.direct] = NodeInfo{Role: RoleConsumer, Topics: slices.Sorted(slices.Values(s.topics))}
		case s.direct != "":
			roles[s.direct] = NodeInfo{Role: RoleStoreWriter}
		}
	}
	return roles
}

// Partitions returns the partitions that producers and stores have announced, sorted by topic and producer.
func (o *Observer) Partitions() []PartitionInfo {
	o.mu.Lock()
	defer o.mu.Unlock()
	live := map[string]bool{}
	for _, p := range o.node.Peers() {
		live[p.Address] = true
	}
	var all []PartitionInfo
	for _, p := range o.partitions {
		x := *p
		x.Live, x.Stored = live[p.Producer], maps.Clone(p.Stored)
		all = append(all, x)
	}
	slices.SortFunc(all, func(a, b PartitionInfo) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), strings.Compare(a.Producer, b.Producer))
	})
	return all
}
