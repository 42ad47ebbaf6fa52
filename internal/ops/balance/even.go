package balance

import (
	"cmp"
	"slices"
)

// Even shares copies, bytes, leaders and traffic out among the nodes that are open, with as few new copies
// as can be. What closed nodes have stays there.
func Even(nodes []Node, parts []Partition) []Move {
	w := newWorld(nodes, parts)
	w.spread()
	// An exchange for traffic undoes nothing of what comes before it, but may let that get further.
	for again := true; again; again = w.evenWritten() {
		w.even(w.copies, w.movable, w.move)
		w.evenBytes()
	}
	for again := true; again; again = w.evenLed() {
		w.evenLeaders()
	}
	return w.moves()
}

// spread takes copies out of racks that have more of a partition than others could.
func (w *world) spread() {
	for p := range w.parts {
		for at := 0; at < len(w.parts[p].nodes); at++ {
			from := w.parts[p].nodes[at]
			if to := w.heir(p, from); !w.nodes[from].Closed && to >= 0 && w.near(p, to, from) < w.near(p, from, from) {
				w.move(p, from, to)
				at = -1 // Others may go by now. Each move brings the copies further apart, so that it ends.
			}
		}
	}
}

// movable finds a partition whose copy may go from one node to another, and is not among some, or -1.
func (w *world) movable(from, to int, not []int) int {
	for _, p := range w.has[from] {
		if w.may(p, from, to) && !slices.Contains(not, p) {
			return p
		}
	}
	return -1
}

// step is a copy, or a leadership, that goes from one node to another.
type step struct{ part, from, to int }

// even shares a load out until no node has two more than another to which it could give one, be it
// by way of others. find says what could go from one node to another, and give has it go.
func (w *world) even(load []int, find func(from, to int, not []int) int, give func(p, from, to int)) {
	for moved := true; moved; {
		moved = false
		content := make([]bool, len(w.nodes)) // Those who have nobody to give to.
		for from := w.fullest(load, content); from >= 0; from = w.fullest(load, content) {
			path, reached := w.path(load, from, find)
			for _, s := range path {
				give(s.part, s.from, s.to)
				moved = true
			}
			for _, n := range reached { // Who has no more finds nobody either.
				content[n] = content[n] || load[n] <= load[from]
			}
		}
	}
}

// fullest is the open node with most that is not content, or -1.
func (w *world) fullest(load []int, content []bool) int {
	best := -1
	for n := range w.nodes {
		if !w.nodes[n].Closed && !content[n] && (best < 0 || load[n] > load[best]) {
			best = n
		}
	}
	return best
}

// path finds the shortest way from a node to one that has two less, and tries those first that have
// least. No partition is on it twice, so that each step leaves the others possible. If there is no
// way, it returns the nodes that can be reached.
func (w *world) path(load []int, from int, find func(from, to int, not []int) int) (path []step, reached []int) {
	var rest []int // Not reached yet.
	for n := range w.nodes {
		if n != from && !w.nodes[n].Closed {
			rest = append(rest, n)
		}
	}
	slices.SortStableFunc(rest, func(a, b int) int { return cmp.Compare(load[a], load[b]) })
	by := make([]step, len(w.nodes))
	back := func(to int) (path []step) {
		for ; to != from; to = by[to].from {
			path = append(path, by[to])
		}
		return path
	}
	reached = []int{from}
	for i := 0; i < len(reached); i++ {
		x := reached[i]
		var not []int
		for _, s := range back(x) {
			not = append(not, s.part)
		}
		for _, n := range slices.Clone(rest) {
			p := find(x, n, not)
			if p < 0 {
				continue
			}
			by[n] = step{p, x, n}
			if load[n]+2 <= load[from] {
				return back(n), nil
			}
			reached = append(reached, n)
			rest = slices.DeleteFunc(rest, func(x int) bool { return x == n })
		}
	}
	return nil, reached
}

// evenLeaders changes the order of replicas: it costs nothing.
func (w *world) evenLeaders() {
	w.even(w.leads, func(from, to int, not []int) int {
		for _, p := range w.has[from] {
			if w.mayLead(p, from, to) && !slices.Contains(not, p) {
				return p
			}
		}
		return -1
	}, func(p, _, to int) { w.prefer(p, to) })
}

// worth is the part of the average bytes of a node by which two nodes may differ: to be more exact
// would cost more copies than it is worth.
const worth = 10

// evenBytes lets nodes exchange large copies for small ones.
func (w *world) evenBytes() {
	open := w.open()
	slack := mean(w.bytes, open) / worth
	for w.exchange(open, slack) {
	}
}

// exchange makes the best exchange between the fullest and the emptiest nodes that have one. It
// returns false if there is none that helps.
func (w *world) exchange(open []int, slack int64) bool {
	slices.SortStableFunc(open, func(a, b int) int { return cmp.Compare(w.bytes[b], w.bytes[a]) })
	for _, from := range open {
		for _, to := range slices.Backward(open) {
			gap := w.bytes[from] - w.bytes[to]
			if gap <= slack {
				break
			}
			give, take := w.trade(from, to, gap, slack)
			if give < 0 {
				continue
			}
			w.move(give, from, to)
			if take >= 0 {
				w.move(take, to, from)
			}
			return true
		}
	}
	return false
}

// trade finds a copy to give, and one to take for it, that bring two nodes together: as small a one
// to take as closes half of the gap or more, else those that close most of it. Less than half the
// slack is not worth it. A node that has more copies takes none.
func (w *world) trade(from, to int, gap, slack int64) (give, take int) {
	bySize := func(a, b int) int { return cmp.Compare(w.parts[a].bytes, w.parts[b].bytes) }
	offers, wants := w.offers(from, to), w.offers(to, from)
	slices.SortFunc(offers, bySize)
	slices.SortFunc(wants, bySize)
	if w.copies[from] > w.copies[to] {
		wants = []int{-1}
	}
	give, take = -1, -1
	left := gap - max(slack, 1) // What would be between them.
	for _, want := range wants {
		size := int64(0)
		if want >= 0 {
			size = w.parts[want].bytes
		}
		at, _ := slices.BinarySearchFunc(offers, size+gap/2, func(p int, goal int64) int { return cmp.Compare(w.parts[p].bytes, goal) })
		for _, i := range []int{at - 1, at} {
			if i < 0 || i == len(offers) {
				continue
			}
			if l := abs(gap - 2*(w.parts[offers[i]].bytes-size)); l <= left {
				give, take, left = offers[i], want, l-1
			}
		}
		if left < gap/2 {
			break
		}
	}
	return give, take
}

func abs(n int64) int64 { return max(n, -n) }

// offers are the partitions whose copies may go from one node to another.
func (w *world) offers(from, to int) (out []int) {
	for _, p := range w.has[from] {
		if w.may(p, from, to) {
			out = append(out, p)
		}
	}
	return out
}
