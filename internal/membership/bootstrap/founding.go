package bootstrap

import (
	"cmp"
	"io"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// Member is a node that a cluster is founded with.
type Member struct {
	Listener  string       `json:"listener"`
	Address   string       `json:"address"` // HOST:PORT by which other nodes reach it.
	Node      model.NodeID `json:"node"`
	Directory string       `json:"directory"` // The id that its disk gets.
}

// Promise is a cluster that a node has agreed to found, and no other.
type Promise struct {
	Cluster string   `json:"cluster"`
	Members []Member `json:"members"` // The first of them proposed it.
	Me      int      `json:"me"`      // Which of them has promised.
}

// Status is what a node says of itself.
type Status struct {
	Life     string       `json:"life"` // The id of its process.
	Listener string       `json:"listener"`
	Address  string       `json:"address"`
	Node     model.NodeID `json:"node"`              // model.NoNode if any will do.
	Founders int          `json:"founders"`          // How many nodes it wants to found a cluster with.
	Promise  *Promise     `json:"promise,omitempty"` // What it has on disk.
	Cluster  string       `json:"cluster,omitempty"` // Of a node that belongs to one.
	Known    []string     `json:"known,omitempty"`   // Addresses of other nodes that answer it.
	// NowMillis is the clock of a node that belongs to a cluster, since 1970; 0 if it does not say.
	NowMillis int64 `json:"now,omitempty"`
}

// maxOthers is how many addresses are remembered: strangers may come by.
const maxOthers = 100

// other is what is known of the node at an address.
type other struct {
	Status
	fresh bool  // Status is what it said when it was last asked.
	why   error // Of the last question that failed.
	since int   // The question or visit at which this life of it was first met.
}

// Machine is one node that wants to found a cluster.
type Machine struct {
	me     Status
	clock  int // Counts questions and visits.
	others map[string]*other
	twin   string // Why this node's address is not its own, if so.
}

// New returns the machine of a node, with the promise that is on its disk.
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

// Status is what the node tells others.
func (m *Machine) Status() Status {
	s := m.me
	for _, o := range m.known() {
		s.Known = append(s.Known, o.Address)
	}
	return s
}

// Addresses are where other nodes are, as far as they came by or others know them.
func (m *Machine) Addresses() []string { return slices.Sorted(maps.Keys(m.others)) }

// known are the nodes that answer, in the order of their addresses.
func (m *Machine) known() (all []*other) {
	for _, address := range m.Addresses() {
		if o := m.others[address]; o.fresh {
			all = append(all, o)
		}
	}
	return all
}

// Visited tells of a node that asked this one, before it is answered.
func (m *Machine) Visited(s Status) {
	if s.Address != m.me.Address {
		m.meet(s)
	}
}

// at is what is known of an address.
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

// meet notes which life is at an address. What an earlier one said is forgotten.
func (m *Machine) meet(s Status) *other {
	o := m.at(s.Address)
	if o.Life != s.Life {
		m.clock++
		*o = other{Status: Status{Life: s.Life}, since: m.clock}
	}
	return o
}

// Ask numbers a question that is about to be sent.
func (m *Machine) Ask() (question int) {
	m.clock++
	return m.clock
}

// Heard tells what the node at an address has answered. Only what it says by the address
// that it gives itself counts: there it will be reached later.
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

// forgive ends the trouble with a twin that is not at an address any more.
func (m *Machine) forgive(address string) {
	if m.twin == address {
		m.twin = ""
	}
}

// Failed tells that nobody answered at an address, and why.
func (m *Machine) Failed(address string, why error) {
	m.forgive(address)
	o := m.at(address)
	o.fresh, o.why = false, why
}

// Promised tells that a promise is on disk.
func (m *Machine) Promised(p *Promise) { m.me.Promise = p }

// Outcome is what a node does next.
type Outcome struct {
	Promise *Promise // To be written to disk: then call Promised.
	Found   bool     // The cluster that was promised is founded.
	Join    string   // There is a cluster: the node at this address belongs to it.
	Why     error    // What it waits for.
}

// Next says what follows. random is asked for ids.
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

// await looks whether all members have promised the same.
func (m *Machine) await(p *Promise) Outcome {
	var missing []string
	for i, x := range p.Members {
		if o := m.holder(p, i); i != p.Me && (o == nil || o.Promise == nil) {
			missing = append(missing, x.Address)
		}
	}
	// Who belongs to the cluster knows that all have promised.
	if missing == nil || slices.ContainsFunc(m.known(), func(o *other) bool { return o.Cluster == p.Cluster }) {
		return Outcome{Found: true}
	}
	return Outcome{Why: &Missing{Promised: p.Cluster, Addresses: missing}}
}

// holder is the node that is a member of a promise: it has promised the same or, if it has
// forgotten, is where that member was.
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

// follow returns the promise of another node as one of this node, nil if it is not to be
// made. Only who proposed it is believed, or everybody if that was an earlier life of
// this node.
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

// propose makes a promise for this node and all others.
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
