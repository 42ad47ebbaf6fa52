package balance

import (
	"cmp"
	"slices"
)

// Even balances replicas, bytes, leaders and traffic across the open nodes, with as few replica moves as possible.
// Replicas on closed nodes stay there.
func Even(nodes []Node, parts []Partition) []Move {
	w := newPlacement(nodes, parts)
	w.spreadOverRacks()
	// A swap for traffic does not undo the earlier steps, but may let them make more progress.
	for again := true; again; again = w.evenReplicaTraffic() {
		w.even(w.replicaCounts, w.movable, w.move)
		w.evenBytes()
	}
	for again := true; again; again = w.evenLeaderTraffic() {
		w.evenLeaders()
	}
	return w.moves()
}

// spreadOverRacks moves replicas to racks that hold fewer replicas of their partition.
func (w *placement) spreadOverRacks() {
	for p := range w.parts {
		for at := 0; at < len(w.parts[p].nodes); at++ {
			from := w.parts[p].nodes[at]
			if to := w.replacementNode(p, from); !w.nodes[from].Closed && to >= 0 && w.replicasInRack(p, to, from) < w.replicasInRack(p, from, from) {
				w.move(p, from, to)
				at = -1 // Other replicas may be movable now. Each move improves the spread, so this terminates.
			}
		}
	}
}

// movable returns a partition whose replica may move between the two nodes, or -1. It skips the partitions listed in
// not.
func (w *placement) movable(from, to int, not []int) int {
	for _, p := range w.hosted[from] {
		if w.mayMove(p, from, to) && !slices.Contains(not, p) {
			return p
		}
	}
	return -1
}

// step moves one replica or leadership between two nodes.
type step struct{ part, from, to int }

// even balances load, until no node's load is two or more above that of a node to which it could move load, directly
// or through other nodes. find returns a partition that could move between two nodes, and give moves it.
func (w *placement) even(load []int, find func(from, to int, not []int) int, give func(p, from, to int)) {
	for moved := true; moved; {
		moved = false
		settled := make([]bool, len(w.nodes)) // Nodes that cannot move load to any other node.
		for from := w.mostLoaded(load, settled); from >= 0; from = w.mostLoaded(load, settled) {
			path, reached := w.path(load, from, find)
			for _, s := range path {
				give(s.part, s.from, s.to)
				moved = true
			}
			for _, n := range reached { // A reachable node with no higher load would find no path either.
				settled[n] = settled[n] || load[n] <= load[from]
			}
		}
	}
}

// mostLoaded returns the most loaded open node that is not settled, or -1.
func (w *placement) mostLoaded(load []int, settled []bool) int {
	best := -1
	for n := range w.nodes {
		if !w.nodes[n].Closed && !settled[n] && (best < 0 || load[n] > load[best]) {
			best = n
		}
	}
	return best
}

// path finds the shortest chain of moves from a node to one whose load is at least two lower, trying the least
// loaded first. No partition appears twice, so the steps do not conflict. If there is no path, it returns the
// reachable nodes.
func (w *placement) path(load []int, from int, find func(from, to int, not []int) int) (path []step, reached []int) {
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

// evenLeaders balances preferred leaders by reordering replicas, which moves no data.
func (w *placement) evenLeaders() {
	w.even(w.leads, func(from, to int, not []int) int {
		for _, p := range w.hosted[from] {
			if w.mayMoveLeadership(p, from, to) && !slices.Contains(not, p) {
				return p
			}
		}
		return -1
	}, func(p, _, to int) { w.setPreferredLeader(p, to) })
}

// byteToleranceDivisor sets how much the bytes on two nodes may differ: the average per node, divided by this
// number. A closer balance would not be worth the extra moves.
const byteToleranceDivisor = 10

// evenBytes balances disk usage by swapping large replicas for small ones.
func (w *placement) evenBytes() {
	open := w.open()
	slack := mean(w.bytes, open) / byteToleranceDivisor
	for w.swapBestPair(open, slack) {
	}
}

// swapBestPair makes the best swap between the fullest and the emptiest node for which a swap helps. It returns
// false if no swap helps.
func (w *placement) swapBestPair(open []int, slack int64) bool {
	slices.SortStableFunc(open, func(a, b int) int { return cmp.Compare(w.bytes[b], w.bytes[a]) })
	for _, from := range open {
		for _, to := range slices.Backward(open) {
			gap := w.bytes[from] - w.bytes[to]
			if gap <= slack {
				break
			}
			give, take := w.findByteSwap(from, to, gap, slack)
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

// findByteSwap picks two replicas to swap, to narrow the gap in bytes between two nodes: give leaves node from, and
// take leaves node to. It prefers the smallest take that closes at least half the gap, and otherwise the pair that
// closes the most. Moving less than half the slack is not worthwhile. If from has more replicas than to, it takes no
// replica in return.
func (w *placement) findByteSwap(from, to int, gap, slack int64) (give, take int) {
	bySize := func(a, b int) int { return cmp.Compare(w.parts[a].bytes, w.parts[b].bytes) }
	offers, wants := w.movablePartitions(from, to), w.movablePartitions(to, from)
	slices.SortFunc(offers, bySize)
	slices.SortFunc(wants, bySize)
	if w.replicaCounts[from] > w.replicaCounts[to] {
		wants = []int{-1}
	}
	give, take = -1, -1
	left := gap - max(slack, 1) // A swap must leave a gap no larger than this.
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

// movablePartitions returns the partitions whose replicas may move from one node to another.
func (w *placement) movablePartitions(from, to int) (out []int) {
	for _, p := range w.hosted[from] {
		if w.mayMove(p, from, to) {
			out = append(out, p)
		}
	}
	return out
}
