package planner

import "slices"

// canLead reports whether a replica can become the preferred leader: it is in sync, or will be when its move ends.
func (l *layout) canLead(p *part, n int) bool {
	return l.nodes[n].canLead() && (slices.Contains(p.ISR, l.nodes[n].ID) || !slices.Contains(p.was, n))
}

// mayLead reports whether balancing (goal 4) may make a replica the preferred leader.
func (l *layout) mayLead(p *part, n int) bool { return l.canLead(p, n) && l.isLeaderRack(p, n) }

// leastLeading returns the suitable replica whose node has the fewest leaderships, counting both the partition's topic
// and all topics. It returns -1 if there is none.
func (l *layout) leastLeading(p *part, suits func(n int) bool) int {
	best, least := -1, 0.0
	for _, n := range p.nodes {
		load := l.leaders.count.relative(n)
		if counts := p.topic.leaders.counts; counts != nil {
			load += float64(counts[n])
		}
		if n == p.nodes[0] {
			load-- // The current leader's count already includes this partition.
		}
		if l.canLead(p, n) && suits(n) && (best < 0 || load < least) {
			best, least = n, load
		}
	}
	return best
}

// evenLeaderCounts gives each node its share of each topic's leaders, and of all, by reordering replicas.
func (l *layout) evenLeaderCounts() {
	search := &leaderSearch{layout: l, via: make([]handover, len(l.nodes)), seen: make([]bool, len(l.nodes))}
	l.eachUnevenScope(&l.leaders, func(s *scope) {
		g := s.gauge
		for search.shift(s, func(n int) bool { return g.load[n] > g.hi[n] }, func(n int) bool { return g.load[n] < g.hi[n] }) {
		}
		for search.shift(s, func(n int) bool { return g.load[n] > g.lo[n] }, func(n int) bool { return g.load[n] < g.lo[n] }) {
		}
	})
}

// leaderSearch finds chains of leadership changes. A leadership can move only to another replica of the same partition.
// To shift one between two nodes that share no partition, intermediate nodes each take one leadership and pass on
// another.
type leaderSearch struct {
	*layout
	queue []int
	seen  []bool
	via   []handover // For each node that the search has reached, the handover that gives it a leadership.
}

// handover is one step of a chain: node from gives up the leadership of the partition held[from][at]. from is -1 at the
// start of a chain.
type handover struct{ from, at int }

// shift moves one leadership from a source node to a sink node along a shortest chain of handovers. It reports whether
// it found such a chain.
func (b *leaderSearch) shift(s *scope, isSource, isSink func(n int) bool) bool {
	load := func(n int) float64 { return s.gauge.relative(n) + s.count.relative(n) }
	b.queue = b.queue[:0]
	anySink, most := false, 0.0
	for n := range b.nodes {
		anySink = anySink || s.member[n] && isSink(n)
		if b.seen[n] = !s.member[n] || isSource(n); !b.seen[n] || !s.member[n] {
			continue
		}
		b.via[n], b.queue = handover{from: -1}, append(b.queue, n)
		if last := len(b.queue) - 1; last == 0 || load(n) > most {
			b.queue[0], b.queue[last], most = n, b.queue[0], load(n)
		}
	}
	for i := 0; i < len(b.queue) && anySink; i++ {
		sink := -1
		for _, n := range b.expand(s, b.queue[i], isSink) {
			if isSink(n) && (sink < 0 || load(n) < load(sink)) {
				sink = n
			}
		}
		if sink >= 0 {
			b.apply(s, sink)
			return true
		}
	}
	return false
}

// expand queues and returns the nodes not seen yet to which a node can hand a leadership. It may stop early if one is a sink.
func (b *leaderSearch) expand(s *scope, from int, isSink func(n int) bool) []int {
	list, queued, sinks := s.held[from], len(b.queue), 0
	for i, start := 0, b.start(len(list)); i < len(list) && sinks < maxChoices && (sinks == 0 || i < maxScanned); i++ {
		at := (start + i) % len(list)
		p := list[at]
		for _, to := range p.nodes[1:] {
			if b.seen[to] || !b.mayLead(p, to) || s.topic == nil && !s.keepsTopicEven(p, from, to) {
				continue
			}
			b.seen[to], b.via[to], b.queue = true, handover{from, at}, append(b.queue, to)
			if isSink(to) {
				sinks++
			}
		}
	}
	return b.queue[queued:]
}

// apply carries out a chain's handovers, last first, so that each node's list changes only after the index into it was used.
func (b *leaderSearch) apply(s *scope, sink int) {
	uneven := sink
	if source := b.chainStart(sink); s.gauge.excess(source) > 0 {
		uneven = source
	}
	for to := sink; b.via[to].from >= 0; to = b.via[to].from {
		h := b.via[to]
		p := s.held[h.from][h.at]
		why, subject := TopicLeaders, topicSubject(p)
		if s.topic == nil {
			why, subject = LeaderCount, b.nodeSubject(uneven)
		}
		b.note(why, subject, "", p)
		b.setLeader(p, to, why)
		s.transfer(h.from, h.at, to)
	}
}

func (b *leaderSearch) chainStart(n int) int {
	for b.via[n].from >= 0 {
		n = b.via[n].from
	}
	return n
}
