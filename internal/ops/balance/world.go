package balance

import (
	"math/rand/v2"
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// Node is one that may have copies.
type Node struct {
	ID     model.NodeID
	Rack   string // Those without one are in one rack together.
	Closed bool   // It gets nothing: it is away, or is to be empty.
}

// Partition is where copies are, or will be when all that moves has arrived.
type Partition struct {
	model.Partition
	Replicas []model.NodeID // The first one is to lead.
	Bytes    int64          // Of one copy.
	Traffic  int64          // Bytes a second that are written to it.
}

// Move gives a partition other replicas, or the same in another order.
type Move struct {
	Partition
	From []model.NodeID
}

// New are the nodes that get a copy.
func (m *Move) New() []model.NodeID {
	return slices.DeleteFunc(slices.Clone(m.Replicas), func(n model.NodeID) bool { return slices.Contains(m.From, n) })
}

// world is a cluster that is being changed. Nodes and partitions are known by their places in it.
type world struct {
	nodes  []Node
	rack   []int // Of each node, by number.
	parts  []part
	given  []Partition
	copies []int
	bytes  []int64
	leads  []int
	// has are the partitions of each node, and some that it had: look before you take one.
	has [][]int
}

// part is a partition with the places of its nodes.
type part struct {
	nodes          []int
	bytes, traffic int64
}

// newWorld takes nodes and partitions; who is not among the nodes counts as one that is closed.
func newWorld(nodes []Node, parts []Partition) *world {
	w := &world{nodes: slices.Clone(nodes), given: parts, parts: make([]part, len(parts))}
	at := map[model.NodeID]int{}
	for i, n := range w.nodes {
		at[n.ID] = i
	}
	for i, p := range parts {
		w.parts[i].bytes, w.parts[i].traffic = p.Bytes, p.Traffic
		for _, id := range p.Replicas {
			n, known := at[id]
			if !known {
				n = len(w.nodes)
				at[id], w.nodes = n, append(w.nodes, Node{ID: id, Closed: true})
			}
			w.parts[i].nodes = append(w.parts[i].nodes, n)
		}
	}
	racks := map[string]int{}
	for _, n := range w.nodes {
		if _, known := racks[n.Rack]; !known {
			racks[n.Rack] = len(racks)
		}
		w.rack = append(w.rack, racks[n.Rack])
	}
	n := len(w.nodes)
	w.copies, w.bytes, w.leads, w.has = make([]int, n), make([]int64, n), make([]int, n), make([][]int, n)
	// In no order, so that what moves together is of many topics.
	for _, i := range rand.New(rand.NewPCG(0, 0)).Perm(len(parts)) {
		for at, n := range w.parts[i].nodes {
			w.count(i, n, 1)
			if at == 0 {
				w.leads[n]++
			}
		}
	}
	return w
}

// count notes that a node has a copy more, or one less.
func (w *world) count(p, n, by int) {
	w.copies[n] += by
	w.bytes[n] += int64(by) * w.parts[p].bytes
	if by > 0 {
		w.has[n] = append(w.has[n], p)
	}
}

// near is how many copies a partition has in the rack of a node, without that of another node.
func (w *world) near(p, n, without int) (near int) {
	for _, x := range w.parts[p].nodes {
		if x != without && w.rack[x] == w.rack[n] {
			near++
		}
	}
	return near
}

// may reports whether a copy may go from one node to another.
func (w *world) may(p, from, to int) bool {
	nodes := w.parts[p].nodes
	return !w.nodes[to].Closed && slices.Contains(nodes, from) && !slices.Contains(nodes, to) && w.near(p, to, from) <= w.near(p, from, from)
}

// mayLead reports whether a leadership may go from one node to another.
func (w *world) mayLead(p, from, to int) bool {
	return w.parts[p].nodes[0] == from && slices.Contains(w.parts[p].nodes, to)
}

// open are the nodes that may get something.
func (w *world) open() (open []int) {
	for n := range w.nodes {
		if !w.nodes[n].Closed {
			open = append(open, n)
		}
	}
	return open
}

// mean is the average load of some nodes.
func mean(load []int64, nodes []int) (sum int64) {
	for _, n := range nodes {
		sum += load[n]
	}
	return sum / int64(max(len(nodes), 1))
}

// move takes a copy from one node to another, which leads if that did.
func (w *world) move(p, from, to int) {
	at := slices.Index(w.parts[p].nodes, from)
	w.parts[p].nodes[at] = to
	w.count(p, from, -1)
	w.count(p, to, 1)
	if at == 0 {
		w.leads[from]--
		w.leads[to]++
	}
}

// drop takes a copy away.
func (w *world) drop(p, from int) {
	w.leads[w.parts[p].nodes[0]]--
	w.parts[p].nodes = slices.DeleteFunc(w.parts[p].nodes, func(n int) bool { return n == from })
	w.leads[w.parts[p].nodes[0]]++
	w.count(p, from, -1)
}

// prefer has another node lead a partition of which it has a copy.
func (w *world) prefer(p, n int) {
	nodes := w.parts[p].nodes
	w.leads[nodes[0]]--
	w.leads[n]++
	at := slices.Index(nodes, n)
	nodes[0], nodes[at] = nodes[at], nodes[0]
}

// moves are what has changed.
func (w *world) moves() (out []Move) {
	for i, p := range w.given {
		to := make([]model.NodeID, len(w.parts[i].nodes))
		for j, n := range w.parts[i].nodes {
			to[j] = w.nodes[n].ID
		}
		if !slices.Equal(to, p.Replicas) {
			from := p.Replicas
			p.Replicas = to
			out = append(out, Move{Partition: p, From: from})
		}
	}
	return out
}
