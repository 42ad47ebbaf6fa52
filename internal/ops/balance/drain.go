package balance

import (
	"cmp"
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// Drain takes everything from a node. Its copies go to the nodes that have least, rather into a
// rack that has none yet. Where each other node has a copy already, this one stays, and another
// leads; stay says how many do. With fewer they go without one in their place, but never the last.
func Drain(nodes []Node, parts []Partition, id model.NodeID, fewer bool) (moves []Move, stay int) {
	w := newWorld(nodes, parts)
	gone := slices.IndexFunc(w.nodes, func(n Node) bool { return n.ID == id })
	if gone < 0 {
		return nil, 0
	}
	w.nodes[gone].Closed = true
	for _, p := range slices.Clone(w.has[gone]) {
		if to := w.heir(p, gone); to >= 0 {
			w.move(p, gone, to)
		} else if fewer && len(w.parts[p].nodes) > 1 {
			w.drop(p, gone)
		} else {
			stay++
		}
		w.relieve(p, gone)
	}
	return w.moves(), stay
}

// heir is who gets the copy of a partition that a node has, or -1 if all have one.
func (w *world) heir(p, from int) int {
	best := -1
	for n := range w.nodes {
		if w.nodes[n].Closed || slices.Contains(w.parts[p].nodes, n) {
			continue
		}
		if best < 0 || cmp.Or(cmp.Compare(w.near(p, n, from), w.near(p, best, from)),
			cmp.Compare(w.copies[n], w.copies[best]), cmp.Compare(w.bytes[n], w.bytes[best])) < 0 {
			best = n
		}
	}
	return best
}

// relieve has the open node lead that leads least, if a node that goes did, or the one that came
// in its place.
func (w *world) relieve(p, gone int) {
	led := w.given[p].Replicas[0] == w.nodes[gone].ID
	for _, n := range slices.Clone(w.parts[p].nodes) {
		now := w.parts[p].nodes[0]
		if led && !w.nodes[n].Closed && (w.nodes[now].Closed || w.leads[n]+1 < w.leads[now]) {
			w.prefer(p, n)
		}
	}
}
