package planner

import "slices"

// checkRacks reports whether racks can be trusted. While they are being configured node by node, the first node with a
// rack would otherwise get a replica of every partition.
func (l *layout) checkRacks() bool {
	if l.policy.Requested || !slices.ContainsFunc(l.nodes, func(n node) bool { return n.open && n.Rack != "" }) {
		return true
	}
	ok := true
	for i, n := range l.nodes {
		if n.open && n.Rack == "" {
			l.note(RackSpread, l.nodeSubject(i), MissingRack, nil)
			ok = false
		}
	}
	return ok
}

// spreadOverRacks moves replicas to racks that have fewer replicas of their partition.
func (l *layout) spreadOverRacks() {
	// Nodes without disk space count as usable, so that a finding explains why no replica moves to them.
	usable, held := make([]int, l.racks), make([]int, l.racks)
	for _, n := range l.nodes {
		if !n.Down && !n.Drained {
			usable[n.rack]++
		}
	}
	for _, p := range l.parts {
		from := l.crowdedReplica(p, usable, held)
		if from < 0 || p.reason != "" && !l.policy.Requested {
			continue
		}
		obstacle := l.obstacleToOptionalMove(p, p.Explicit && !p.Displaced)
		for from >= 0 && obstacle == "" { // Each move improves the spread, so this ends.
			var to int
			to, obstacle = l.bestTarget(p, from, RackSpread, func(to int, usage float64) bool {
				return l.inRack(p, to, from) < l.inRack(p, from, from) && (usage <= spreadUsage || l.hasRoomToBalance(p, from, to))
			})
			if to >= 0 {
				l.moveReplica(p, from, to, RackSpread)
				from = l.crowdedReplica(p, usable, held)
			}
		}
		if p.reason != "" {
			obstacle = ""
		}
		l.note(RackSpread, topicSubject(p), obstacle, p)
	}
}

// crowdedReplica returns the node whose replica should move to another rack, or -1. A replica should move if its rack
// has at least two more of the partition's replicas than a rack with a free node. usable counts the usable nodes of each
// rack, and held is scratch space.
func (l *layout) crowdedReplica(p *part, usable, held []int) int {
	clear(held)
	for _, n := range p.nodes {
		held[l.nodes[n].rack]++
	}
	fewest := len(p.nodes)
	for r, count := range held {
		if count < usable[r] {
			fewest = min(fewest, count)
		}
	}
	from := -1
	for _, n := range p.nodes {
		x := &l.nodes[n]
		if x.Down || held[x.rack] < fewest+2 {
			continue
		}
		isMoreCrowded := from < 0 || held[x.rack] > held[l.nodes[from].rack] ||
			held[x.rack] == held[l.nodes[from].rack] && l.crowding(p.topic, n) > l.crowding(p.topic, from)
		if isMoreCrowded {
			from = n
		}
	}
	return from
}

// isLeaderRack reports whether a partition may be led from a node's rack.
func (l *layout) isLeaderRack(p *part, n int) bool {
	return len(p.LeaderRacks) == 0 || slices.Contains(p.LeaderRacks, l.nodes[n].Rack)
}

// pinLeaders makes a replica in a preferred rack the preferred leader.
func (l *layout) pinLeaders() {
	for _, p := range l.parts {
		if l.isLeaderRack(p, p.nodes[0]) || p.reason != "" && !l.policy.Requested {
			continue
		}
		obstacle := l.obstacleToOptionalMove(p, p.Explicit)
		if obstacle == NotInSync && !p.IsMoving() {
			obstacle = "" // Only the new leader has to be in sync.
		}
		to := l.leastLeading(p, func(n int) bool { return l.isLeaderRack(p, n) })
		if obstacle == "" && to < 0 {
			obstacle = NotInRack
		}
		if l.note(LeaderRack, topicSubject(p), obstacle, p); obstacle == "" {
			l.setLeader(p, to, LeaderRack)
		}
	}
}
