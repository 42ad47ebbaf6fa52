package balance

import (
	"math/rand/v2"
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// Node is a broker that may host replicas.
type Node struct {
	ID     model.NodeID
	Rack   string // Nodes without a rack count as one rack.
	Closed bool   // The node receives no replicas, because it is down or being drained.
}

// Partition is a replica assignment, as it will be once ongoing reassignments complete.
type Partition struct {
	model.Partition
	Replicas []model.NodeID // The first is the preferred leader.
	Bytes    int64          // Size of one replica.
	Traffic  int64          // Write rate in bytes per second.
}

// Move reassigns a partition to other replicas or reorders them.
type Move struct {
	Partition
	From []model.NodeID
}

// New returns the nodes that gain a replica.
func (m *Move) New() []model.NodeID {
	return slices.DeleteFunc(slices.Clone(m.Replicas), func(n model.NodeID) bool { return slices.Contains(m.From, n) })
}

// placement is the working copy of a cluster during planning. Nodes and partitions are identified by index.
type placement struct {
	nodes         []Node
	rack          []int // Rack index of each node.
	parts         []part
	original      []Partition
	replicaCounts []int
	bytes         []int64
	leads         []int
	// hosted lists each node's partitions. It may include partitions that have moved away, so check before use.
	hosted [][]int
}

// part is a partition with the indexes of its nodes.
type part struct {
	nodes          []int
	bytes, traffic int64
}

// newPlacement builds a placement. A node that hosts a replica but is missing from nodes counts as closed.
func newPlacement(nodes []Node, parts []Partition) *placement {
	w := &placement{nodes: slices.Clone(nodes), original: parts, parts: make([]part, len(parts))}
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
	w.replicaCounts, w.bytes, w.leads, w.hosted = make([]int, n), make([]int64, n), make([]int, n), make([][]int, n)
	// Shuffle, so that partitions that move together come from many topics.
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

// count records that a node gained or lost a replica.
func (w *placement) count(p, n, by int) {
	w.replicaCounts[n] += by
	w.bytes[n] += int64(by) * w.parts[p].bytes
	if by > 0 {
		w.hosted[n] = append(w.hosted[n], p)
	}
}

// replicasInRack returns how many replicas of p are in node n's rack. It does not count the replica on the node
// given as without.
func (w *placement) replicasInRack(p, n, without int) (near int) {
	for _, x := range w.parts[p].nodes {
		if x != without && w.rack[x] == w.rack[n] {
			near++
		}
	}
	return near
}

// mayMove reports whether a replica may move from one node to another.
func (w *placement) mayMove(p, from, to int) bool {
	nodes := w.parts[p].nodes
	return !w.nodes[to].Closed && slices.Contains(nodes, from) && !slices.Contains(nodes, to) && w.replicasInRack(p, to, from) <= w.replicasInRack(p, from, from)
}

// mayMoveLeadership reports whether leadership may move from one node to another.
func (w *placement) mayMoveLeadership(p, from, to int) bool {
	return w.parts[p].nodes[0] == from && slices.Contains(w.parts[p].nodes, to)
}

// open returns the nodes that may receive replicas.
func (w *placement) open() (open []int) {
	for n := range w.nodes {
		if !w.nodes[n].Closed {
			open = append(open, n)
		}
	}
	return open
}

// mean returns the average load of the given nodes.
func mean(load []int64, nodes []int) (sum int64) {
	for _, n := range nodes {
		sum += load[n]
	}
	return sum / int64(max(len(nodes), 1))
}

// move moves a replica between nodes, together with its leadership, if any.
func (w *placement) move(p, from, to int) {
	at := slices.Index(w.parts[p].nodes, from)
	w.parts[p].nodes[at] = to
	w.count(p, from, -1)
	w.count(p, to, 1)
	if at == 0 {
		w.leads[from]--
		w.leads[to]++
	}
}

// drop removes a replica.
func (w *placement) drop(p, from int) {
	w.leads[w.parts[p].nodes[0]]--
	w.parts[p].nodes = slices.DeleteFunc(w.parts[p].nodes, func(n int) bool { return n == from })
	w.leads[w.parts[p].nodes[0]]++
	w.count(p, from, -1)
}

// setPreferredLeader makes one of a partition's replicas the preferred leader.
func (w *placement) setPreferredLeader(p, n int) {
	nodes := w.parts[p].nodes
	w.leads[nodes[0]]--
	w.leads[n]++
	at := slices.Index(nodes, n)
	nodes[0], nodes[at] = nodes[at], nodes[0]
}

// moves returns the assignments that have changed.
func (w *placement) moves() (out []Move) {
	for i, p := range w.original {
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
