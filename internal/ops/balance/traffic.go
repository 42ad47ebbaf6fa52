package balance

import (
	"cmp"
	"slices"
)

// Traffic is balanced last and only by swaps, so each node keeps its replica and leader counts. A partition's write
// rate is added to the load of every replica. Leader traffic is balanced separately, because the leader also sends
// all that data to followers and consumers.

const (
	// trafficToleranceDivisor is like [byteToleranceDivisor] but more tolerant, because traffic changes from hour to
	// hour.
	trafficToleranceDivisor = 5
	// negligibleTraffic is a difference in bytes per second that is always tolerated.
	negligibleTraffic = 100 << 10
	// maxBusy is how many of a node's busiest partitions are tried against each partition of another node.
	maxBusy = 32
)

// swapRules describes what nodes swap to balance traffic: replicas or leaderships.
type swapRules struct {
	holders func(p part) []int
	offers  func(from, to int) []int
	// fits returns a function that reports whether a swap between the two nodes keeps the other balance goals.
	fits     func(from, to int) func(give, take int) bool
	transfer func(p, from, to int)
}

// evenReplicaTraffic swaps busy replicas for quiet ones and reports whether it swapped any.
func (w *placement) evenReplicaTraffic() bool {
	return w.evenTraffic(swapRules{holders: func(p part) []int { return p.nodes }, offers: w.movablePartitions, fits: w.keepsBytes, transfer: w.move})
}

// evenLeaderTraffic is like evenReplicaTraffic, but swaps leaderships, which moves no data.
func (w *placement) evenLeaderTraffic() bool {
	return w.evenTraffic(swapRules{
		holders: func(p part) []int { return p.nodes[:min(1, len(p.nodes))] },
		offers: func(from, to int) []int {
			return slices.DeleteFunc(slices.Clone(w.hosted[from]), func(p int) bool { return !w.mayMoveLeadership(p, from, to) })
		},
		fits:     func(_, _ int) func(_, _ int) bool { return func(_, _ int) bool { return true } },
		transfer: func(p, _, to int) { w.setPreferredLeader(p, to) },
	})
}

// keepsBytes allows swaps that do not widen the byte gap between two nodes, or that leave all nodes within
// tolerance. A full disk is worse than a busy one.
func (w *placement) keepsBytes(from, to int) func(give, take int) bool {
	open := w.open()
	slack := mean(w.bytes, open) / byteToleranceDivisor
	least := (w.bytes[from] + w.bytes[to]) / 2 // The average of the two nodes, which a swap does not change.
	most := least
	for _, n := range open {
		if n != from && n != to {
			least, most = min(least, w.bytes[n]), max(most, w.bytes[n])
		}
	}
	return func(give, take int) bool {
		by := w.parts[give].bytes - w.parts[take].bytes
		a, b := w.bytes[from]-by, w.bytes[to]+by
		return abs(a-b) <= abs(w.bytes[from]-w.bytes[to]) || max(most, a, b)-min(least, a, b) <= slack
	}
}

// evenTraffic swaps until no swap helps, and reports whether it made any.
func (w *placement) evenTraffic(g swapRules) (changed bool) {
	for w.swapRound(g) {
		changed = true
	}
	return changed
}

// swapRound lets each node, busiest first, make one swap with the quietest node for which a swap helps.
func (w *placement) swapRound(g swapRules) (changed bool) {
	load := make([]int64, len(w.nodes))
	for _, p := range w.parts {
		for _, n := range g.holders(p) {
			load[n] += p.traffic
		}
	}
	open := w.open()
	slack := max(mean(load, open)/trafficToleranceDivisor, negligibleTraffic)
	byLoad := func(a, b int) int { return cmp.Compare(load[a], load[b]) }
	for _, from := range slices.Backward(slices.SortedStableFunc(slices.Values(open), byLoad)) {
		slices.SortStableFunc(open, byLoad)
		for _, to := range open {
			gap := load[from] - load[to]
			if gap <= slack {
				break
			}
			if give, take := w.findTrafficSwap(g, from, to, gap); give >= 0 {
				g.transfer(give, from, to)
				g.transfer(take, to, from)
				by := w.parts[give].traffic - w.parts[take].traffic
				load[from], load[to], changed = load[from]-by, load[to]+by, true
				break
			}
		}
	}
	return changed
}

// findTrafficSwap finds the swap that most reduces the traffic gap between two nodes, or returns -1. The swap must
// reduce the gap by more than 0.1%, and by more than a fifth of the busier partition's traffic. Otherwise similar
// partitions would trade places in every plan.
func (w *placement) findTrafficSwap(g swapRules, from, to int, gap int64) (give, take int) {
	busiest := func(a, b int) int { return cmp.Or(cmp.Compare(w.parts[b].traffic, w.parts[a].traffic), a-b) }
	offers := slices.Compact(slices.SortedFunc(slices.Values(g.offers(from, to)), busiest))
	wants, fits := g.offers(to, from), g.fits(from, to)
	give, take = -1, -1
	left := gap - gap/1000
	for _, offer := range offers[:min(len(offers), maxBusy)] {
		for _, want := range wants {
			l := abs(gap - 2*(w.parts[offer].traffic-w.parts[want].traffic))
			if l < left && gap-l > w.parts[offer].traffic/trafficToleranceDivisor && fits(offer, want) {
				give, take, left = offer, want, l
			}
		}
	}
	return give, take
}
