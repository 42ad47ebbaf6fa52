package bootstrap

import (
	"cmp"
	"io"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// Member is one of a cluster's initial nodes.
type Member struct {
	Listener  string       `json:"listener"`
	Address   string       `json:"address"` // HOST:PORT at which other nodes reach it.
	Node      model.NodeID `json:"node"`
	Directory string       `json:"directory"` // The directory ID assigned to its disk.
}

// Promise is a node's commitment to bootstrap one specific cluster and no other.
type Promise struct {
	Cluster string   `json:"cluster"`
	Members []Member `json:"members"` // The first member is the proposer.
	Me      int      `json:"me"`      // Index of the member that made this promise.
}

// Status is what a node reports about itself.
type Status struct {
	Life     string       `json:"life"` // Incarnation ID of its process.
	Listener string       `json:"listener"`
	Address  string       `json:"address"`
	Node     model.NodeID `json:"node"`              // model.NoNode if any ID is acceptable.
	Founders int          `json:"founders"`          // Expected number of initial nodes.
	Promise  *Promise     `json:"promise,omitempty"` // The promise on its disk.
	Cluster  string       `json:"cluster,omitempty"` // Set if the node belongs to a cluster.
	Known    []string     `json:"known,omitempty"`   // Addresses of other nodes that respond to it.
	// NowMillis is the clock of a node that belongs to a cluster, in Unix milliseconds, or 0 if not reported.
	NowMillis int64 `json:"now,omitempty"`
}

// maxOthers limits the remembered addresses, because unrelated nodes may connect.
const maxOthers = 100

// other is what is known of the node at an address.
type other struct {
	Status
	fresh bool  // Status is from the most recent request.
	why   error // Error of the last failed request.
	since int   // Value of clock when this incarnation was first seen.
}

// Machine is the bootstrap state machine of one node.
type Machine struct {
	me     Status
	clock  int // Logical clock, advanced by requests and new incarnations.
	others map[string]*other
	twin   string // Address of another node that advertises this node's address, if any.
}

// New returns the state machine for a node. me includes the promise on its disk, if any.
func New(me Status) *Machine {
	m := &Machine{me: me, others: map[string]*other{}}
	if me.Promise != nil {
		for i, x := range me.Promise.Members {
			if i != me.Promise.Me && x.Address != me.Address {
				m.at(x.Address)
			}
		}
	}
	return m
}

// Status returns the status that this node reports to others.
func (m *Machine) Status() Status {
	s := m.me
	for _, o := range m.known() {
		s.Known = append(s.Known, o.Address)
	}
	return s
}

// Addresses returns the addresses of other nodes, learned from their requests or from peers.
func (m *Machine) Addresses() []string { return slices.Sorted(maps.Keys(m.others)) }

// known returns the nodes that respond, sorted by address.
func (m *Machine) known() (all []*other) {
	for _, address := range m.Addresses() {
		if o := m.others[address]; o.fresh {
			all = append(all, o)
		}
	}
	return all
}

// Visited records a request from another node. Call it before responding.
func (m *Machine) Visited(s Status) {
	if s.Address != m.me.Address {
		m.meet(s)
	}
}

// at returns the entry for an address, creating it if needed.
func (m *Machine) at(address string) *other {
	o := m.others[address]
	if o == nil {
		o = &other{}
		if len(m.others) < maxOthers {
			m.others[address] = o
		}
	}
	return o
}

// meet records the incarnation at an address and discards the status of an earlier one.
func (m *Machine) meet(s Status) *other {
	o := m.at(s.Address)
	if o.Life != s.Life {
		m.clock++
		*o = other{Status: Status{Life: s.Life}, since: m.clock}
	}
	return o
}

// Ask returns the number for a request that is about to be sent.
func (m *Machine) Ask() (question int) {
	m.clock++
	return m.clock
}

// Heard records a response from address. The status is accepted only if it came from the node's advertised address,
// where the node must be reachable later.
func (m *Machine) Heard(question int, address string, s Status) {
	m.forgive(address)
	switch {
	case s.Life == m.me.Life:
		return
	case s.Address == m.me.Address:
		m.twin = address
		return
	}
	if o := m.others[s.Address]; o != nil && question < o.since {
		return
	}
	for _, a := range s.Known {
		if a != m.me.Address {
			m.at(a)
		}
	}
	if o := m.meet(s); s.Address == address {
		o.Status, o.fresh = s, true
	}
}

// forgive clears an address conflict that was seen at address.
func (m *Machine) forgive(address string) {
	if m.twin == address {
		m.twin = ""
	}
}

// Failed records that a request to address failed.
func (m *Machine) Failed(address string, why error) {
	m.forgive(address)
	o := m.at(address)
	o.fresh, o.why = false, why
}

// Promised records that a promise is on disk.
func (m *Machine) Promised(p *Promise) { m.me.Promise = p }

// Outcome is what a node does next.
type Outcome struct {
	Promise *Promise // Write it to disk, then call Promised.
	Found   bool     // Bootstrap the promised cluster.
	Join    string   // Join the existing cluster of the node at this address.
	Why     error    // What the node is waiting for.
}

// Next returns the node's next step. It generates IDs from random.
func (m *Machine) Next(random io.Reader) (Outcome, error) {
	if p := m.me.Promise; p != nil {
		return m.await(p), nil
	}
	known := m.known()
	if i := slices.IndexFunc(known, func(o *other) bool { return o.Cluster != "" }); i >= 0 {
		return Outcome{Join: known[i].Address}, nil
	}
	if m.twin != "" {
		return Outcome{Why: errTwin{m.twin, m.me.Address}}, nil
	}
	for _, o := range known {
		if p := m.follow(o); p != nil {
			return Outcome{Promise: p}, nil
		}
	}
	if why := m.hindrance(known); why != nil {
		return Outcome{Why: why}, nil
	}
	if known[0].Address < m.me.Address {
		return Outcome{Why: errFirst(known[0].Address)}, nil
	}
	p, err := m.propose(known, random)
	return Outcome{Promise: p}, err
}

// await checks whether all members have made the same promise.
func (m *Machine) await(p *Promise) Outcome {
	var missing []string
	for i, x := range p.Members {
		if o := m.holder(p, i); i != p.Me && (o == nil || o.Promise == nil) {
			missing = append(missing, x.Address)
		}
	}
	// A node that belongs to the cluster proves that all members have promised.
	if missing == nil || slices.ContainsFunc(m.known(), func(o *other) bool { return o.Cluster == p.Cluster }) {
		return Outcome{Found: true}
	}
	return Outcome{Why: &Missing{Promised: p.Cluster, Addresses: missing}}
}

// holder returns the node that fills a member's slot in a promise: one that made the same promise or, if the
// promise was lost, the node at that member's address.
func (m *Machine) holder(p *Promise, member int) *other {
	for _, o := range m.known() {
		if o.Promise != nil && o.Promise.Cluster == p.Cluster && o.Promise.Me == member {
			return o
		}
	}
	o := m.others[p.Members[member].Address]
	if o == nil || !o.fresh || o.Promise != nil {
		return nil
	}
	return o
}

// follow returns another node's promise adapted for this node, or nil if it must not be adopted. Only the
// proposer's promise is accepted, unless the proposer was an earlier incarnation of this node; then any member's
// is.
func (m *Machine) follow(o *other) *Promise {
	if o.Promise == nil {
		return nil
	}
	p := *o.Promise
	p.Me = slices.IndexFunc(p.Members, func(x Member) bool { return x.Address == m.me.Address })
	if p.Me < 0 || p.Me != 0 && o.Promise.Me != 0 || len(p.Members) != m.me.Founders || m.me.Node != model.NoNode && p.Members[p.Me].Node != m.me.Node {
		return nil
	}
	for i := range p.Members {
		if i != p.Me && m.holder(&p, i) == nil {
			return nil
		}
	}
	return &p
}

// propose creates a promise that covers this node and all known nodes.
func (m *Machine) propose(known []*other, random io.Reader) (*Promise, error) {
	id, err := model.NewUUID(random)
	p := &Promise{Cluster: id.String()}
	taken := map[model.NodeID]bool{}
	for _, o := range append([]*other{{Status: m.me}}, known...) {
		taken[o.Node] = true
		directory, err2 := model.NewUUID(random)
		err = cmp.Or(err, err2)
		p.Members = append(p.Members, Member{Listener: o.Listener, Address: o.Address, Node: o.Node, Directory: directory.String()})
	}
	next := model.NodeID(1)
	for i := range p.Members {
		if p.Members[i].Node != model.NoNode {
			continue
		}
		for taken[next] {
			next++
		}
		p.Members[i].Node, taken[next] = next, true
	}
	return p, err
}
