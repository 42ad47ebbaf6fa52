package balance

import (
	"cmp"
	"slices"
)

// Traffic is shared out last, and by exchanges alone: each node keeps as many copies and leaders
// as it has. What is written to a partition counts for each node that has a copy, and once
// more, apart from that, for the one that leads: it sends all of it to followers and consumers.

const (
	// trafficWorth is as [worth], and less exact: traffic changes from hour to hour.
	trafficWorth = 5
	// leastTraffic is by how many bytes a second two nodes may always differ: no machine feels it.
	leastTraffic = 100 << 10
	// maxBusy is how many partitions of a node, the busiest, are tried against each of another's.
	maxBusy = 32
)

// goods are what nodes exchange for the sake of traffic: copies, or leaderships.
type goods struct {
	holders func(p part) []int
	offers  func(from, to int) []int
	// fits says which exchanges between two nodes do no other harm.
	fits func(from, to int) func(give, take int) bool
	hand func(p, from, to int)
}

// evenWritten lets nodes exchange busy copies for quiet ones, and reports whether any did.
func (w *world) evenWritten() bool {
	return w.evenTraffic(goods{holders: func(p part) []int { return p.nodes }, offers: w.offers, fits: w.keepsBytes, hand: w.move})
}

// evenLed does so with leaderships, which costs nothing.
func (w *world) evenLed() bool {
	return w.evenTraffic(goods{
		holders: func(p part) []int { return p.nodes[:min(1, len(p.nodes))] },
		offers: func(from, to int) []int {
			return slices.DeleteFunc(slices.Clone(w.has[from]), func(p int) bool { return !w.mayLead(p, from, to) })
		},
		fits: func(_, _ int) func(_, _ int) bool { return func(_, _ int) bool { return true } },
		hand: func(p, _, to int) { w.prefer(p, to) },
	})
}

// keepsBytes allows the exchanges that bring the bytes of two nodes no further apart, or leave
// those of all nodes even: a full disk is worse than a busy one.
func (w *world) keepsBytes(from, to int) func(give, take int) bool {
	open := w.open()
	slack := mean(w.bytes, open) / worth
	least := (w.bytes[from] + w.bytes[to]) / 2 // Between the two, whatever they exchange.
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

// evenTraffic makes exchanges until none helps, and reports whether it made any.
func (w *world) evenTraffic(g goods) (changed bool) {
	for w.round(g) {
		changed = true
	}
	return changed
}

// round has each node, the busiest first, make one exchange with the quietest that has one.
func (w *world) round(g goods) (changed bool) {
	load := make([]int64, len(w.nodes))
	for _, p := range w.parts {
		for _, n := range g.holders(p) {
			load[n] += p.traffic
		}
	}
	open := w.open()
	slack := max(mean(load, open)/trafficWorth, leastTraffic)
	byLoad := func(a, b int) int { return cmp.Compare(load[a], load[b]) }
	for _, from := range slices.Backward(slices.SortedStableFunc(slices.Values(open), byLoad)) {
		slices.SortStableFunc(open, byLoad)
		for _, to := range open {
			gap := load[from] - load[to]
			if gap <= slack {
				break
			}
			if give, take := w.barter(g, from, to, gap); give >= 0 {
				g.hand(give, from, to)
				g.hand(take, to, from)
				by := w.parts[give].traffic - w.parts[take].traffic
				load[from], load[to], changed = load[from]-by, load[to]+by, true
				break
			}
		}
	}
	return changed
}

// barter finds the exchange that closes most of the gap between two nodes, or -1. It has to close a
// fifth of the busier partition's traffic, lest two that are alike change places with each plan, and a
// thousandth of the gap.
func (w *world) barter(g goods, from, to int, gap int64) (give, take int) {
	busiest := func(a, b int) int { return cmp.Or(cmp.Compare(w.parts[b].traffic, w.parts[a].traffic), a-b) }
	offers := slices.Compact(slices.SortedFunc(slices.Values(g.offers(from, to)), busiest))
	wants, fits := g.offers(to, from), g.fits(from, to)
	give, take = -1, -1
	left := gap - gap/1000
	for _, offer := range offers[:min(len(offers), maxBusy)] {
		for _, want := range wants {
			l := abs(gap - 2*(w.parts[offer].traffic-w.parts[want].traffic))
			if l < left && gap-l > w.parts[offer].traffic/trafficWorth && fits(offer, want) {
				give, take, left = offer, want, l
			}
		}
	}
	return give, take
}
