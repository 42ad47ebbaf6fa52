package balance

import (
	"cmp"
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// Drain plans moving all replicas off a node. They go to the least loaded nodes, preferring racks that have no
// replica of the partition. If every other node already has a replica, the replica stays and only leadership moves.
// The result stay counts those replicas. If dropReplicas is set, they are removed without replacement instead,
// except for a partition's last replica.
func Drain(nodes []Node, parts []Partition, id model.NodeID, dropReplicas bool) (moves []Move, stay int) {
	w := newPlacement(nodes, parts)
	drained := slices.IndexFunc(w.nodes, func(n Node) bool { return n.ID == id })
	if drained < 0 {
		return nil, 0
	}
	w.nodes[drained].Closed = true
	for _, p := range slices.Clone(w.hosted[drained]) {
		if to := w.replacementNode(p, drained); to >= 0 {
			w.move(p, drained, to)
		} else if dropReplicas && len(w.parts[p].nodes) > 1 {
			w.drop(p, drained)
		} else {
			stay++
		}
		w.moveLeadershipOff(p, drained)
	}
	return w.moves(), stay
}

// replacementNode returns the node that should take over the replica of p on node from, or -1 if every open node
// already has a replica of p.
func (w *placement) replacementNode(p, from int) int {
	best := -1
	for n := range w.nodes {
		if w.nodes[n].Closed || slices.Contains(w.parts[p].nodes, n) {
			continue
		}
		if best < 0 || cmp.Or(cmp.Compare(w.replicasInRack(p, n, from), w.replicasInRack(p, best, from)),
			cmp.Compare(w.replicaCounts[n], w.replicaCounts[best]), cmp.Compare(w.bytes[n], w.bytes[best])) < 0 {
			best = n
		}
	}
	return best
}

// moveLeadershipOff gives leadership to the open replica with the fewest leaderships, if the drained node was the preferred
// leader.
func (w *placement) moveLeadershipOff(p, drained int) {
	led := w.original[p].Replicas[0] == w.nodes[drained].ID
	for _, n := range slices.Clone(w.parts[p].nodes) {
		now := w.parts[p].nodes[0]
		if led && !w.nodes[n].Closed && (w.nodes[now].Closed || w.leads[n]+1 < w.leads[now]) {
			w.setPreferredLeader(p, n)
		}
	}
}
