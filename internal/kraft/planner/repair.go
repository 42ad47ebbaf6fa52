package planner

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// restartTime is how long a node may be down before the balancer gives up its own moves to that node. It is also the
// shortest grace period of a rack that is returning.
const restartTime = time.Minute

// joinTime is how long a node that has just registered may count as down without having had an outage.
const joinTime = 3 * time.Second

// rebuildObstacle returns why the replicas of a node that is down are not rebuilt yet, or "".
func (l *layout) rebuildObstacle(at int) Obstacle {
	n, delay := &l.nodes[at], l.policy.ReplacementDelay
	if o := l.delayObstacle(n, n.For); o != "" || n.Rack == "" {
		return o
	}
	neighbors, up := 0, 0
	for i := range l.nodes {
		other := &l.nodes[i]
		if i == at || other.rack != n.rack || other.Down && other.replicas == 0 {
			continue
		}
		if neighbors++; other.Down {
			continue
		}
		// Only a long outage counts, so that a neighbor that keeps restarting cannot postpone the repair forever.
		if up++; other.LastOutage >= max(delay/2, joinTime) && other.For < max(delay, restartTime) {
			return RackReturning
		}
	}
	if neighbors > 0 && up == 0 && n.For < l.policy.RackDelay {
		return RackDown
	}
	return ""
}

func (l *layout) delayObstacle(n *node, elapsed time.Duration) Obstacle {
	switch {
	case n.Maintenance:
		return InMaintenance
	case l.policy.ReplacementDelay < 0:
		return NeverReplaced
	case elapsed < l.policy.ReplacementDelay:
		return Delay
	}
	return ""
}

// rebuild replaces the replicas on failed nodes and directories. It begins with the partitions that have the smallest ISR.
func (l *layout) rebuild() {
	var damaged []*part
	for _, p := range l.parts {
		if len(p.Offline) > 0 || p.IsMoving() || slices.ContainsFunc(p.nodes, func(n int) bool { return l.nodes[n].Down }) {
			damaged = append(damaged, p)
		}
	}
	slices.SortStableFunc(damaged, func(a, b *part) int { return cmp.Compare(len(a.ISR), len(b.ISR)) })
	for _, p := range damaged {
		if p.reason == Revert {
			continue
		}
		for _, n := range p.was {
			switch x := &l.nodes[n]; {
			case p.MovingFor != "" && l.isStranded(p, n):
				l.replace(p, n, Rebuild, "")
			case x.Down:
				l.replace(p, n, Rebuild, x.outage)
			case slices.Contains(p.Offline, x.ID):
				l.replace(p, n, Rebuild, l.delayObstacle(x, x.OfflineFor))
			}
		}
	}
}

// replace moves a replica that has to leave its node, unless the caller passes an obstacle. It returns the obstacle that
// prevented the move, or "".
func (l *layout) replace(p *part, from int, why Reason, obstacle Obstacle) Obstacle {
	to := -1
	switch {
	case obstacle != "":
	case p.Leader == model.NoNode:
		obstacle = NoLeader
	default:
		// A node that the partition is leaving is the last resort.
		if to, obstacle = l.bestTarget(p, from, why, func(n int, _ float64) bool { return !slices.Contains(p.Removing, l.nodes[n].ID) }); to < 0 && p.IsMoving() {
			to, obstacle = l.bestTarget(p, from, why, anyNode)
		}
	}
	if l.note(why, l.nodeSubject(from), obstacle, p); to >= 0 {
		l.moveReplica(p, from, to, why)
	}
	return obstacle
}

func anyNode(int, float64) bool { return true }

// bestTarget returns the node that should take over a replica, or -1 and the reason. suits is called with each candidate
// and the usage that its disk would have. The order of preference is: a disk that does not become critically full, a
// rack with few replicas, a disk known to have ample room, and the least load.
//
// Two kinds of nodes are used only for a rebuild, because it is urgent. The first is a node whose disks could not be
// measured. The second, as a last resort, is a node that must evict uploaded segments to stay below its
// log.retention.disk.percent. Such a node is always at its limit, so waiting for room would not help.
func (l *layout) bestTarget(p *part, from int, why Reason, suits func(n int, usage float64) bool) (int, Obstacle) {
	best, bestClass, bestLoad, obstacle := -1, 0, 0.0, NoNode
	waitsForDemoted := false
	for i := range l.nodes {
		n := &l.nodes[i]
		if n.Down || n.Drained || p.has(i) || slices.Contains(p.Offline, n.ID) {
			continue
		}
		if slices.Contains(p.Stalled, n.ID) {
			obstacle = TargetStalled
			continue
		}
		usage := n.usageWith(p.bytes)
		if n.Demoted {
			waitsForDemoted = waitsForDemoted || suits(i, usage)
			continue
		}
		lacksMeasurement := l.cluster.Measured && !n.isMeasured()
		if lacksMeasurement && (why != Rebuild || !n.open) {
			if suits(i, usage) {
				obstacle = UnknownRoom
			}
			continue
		}
		switch {
		case obstacle == UnknownRoom:
		case n.Unwritable || n.open:
			obstacle = NoRoom
		case obstacle == NoNode:
			obstacle = IsCordoned
		}
		isFull := math.IsInf(usage, 1)
		lacksRoom := isFull && (why != Rebuild || !n.makesRoomFor(p.bytes))
		if !n.open || lacksRoom || !suits(i, usage) {
			continue
		}
		class := 2 * l.inRack(p, i, from)
		if usage > highUsage || !n.isMeasured() {
			class++
		}
		if usage > criticalUsage {
			class += 2*len(p.nodes) + 2
		}
		if isFull {
			class += 2*len(p.nodes) + 2
		}
		if best >= 0 && class > bestClass {
			continue
		}
		if load := l.crowding(p.topic, i); best < 0 || class < bestClass || load < bestLoad {
			best, bestClass, bestLoad = i, class, load
		}
	}
	switch {
	case best >= 0:
		return best, ""
	case waitsForDemoted:
		return -1, IsDemoted
	}
	return -1, obstacle
}

// crowding ranks a node by how far it is above its shares of a topic, of all replicas and of bytes.
func (l *layout) crowding(t *topic, n int) float64 {
	load := l.replicas.count.relative(n) + l.replicas.bytes.relative(n)
	if counts := t.replicas.counts; counts != nil {
		share := t.replicas.share(n)
		load += 2 * (float64(counts[n]) - share) / max(share, 1)
	}
	return load
}

// isStranded reports whether a reassignment waits for a replica that is not going to catch up.
func (l *layout) isStranded(p *part, at int) bool {
	n := &l.nodes[at]
	return p.awaits(n.ID) && (n.Down && n.For >= restartTime || n.Unwritable || n.Drained || slices.Contains(p.Stalled, n.ID)) || l.overflows(p, at)
}

// awaits reports whether a node's replica is new and has not caught up.
func (p *part) awaits(id model.NodeID) bool {
	return slices.Contains(p.Adding, id) && !slices.Contains(p.ISR, id)
}

// overflows reports whether a new replica is being copied to a disk that no longer has room for it.
func (l *layout) overflows(p *part, at int) bool {
	if !p.awaits(l.nodes[at].ID) {
		return false
	}
	d := l.dirOf(p, at)
	return d != nil && !d.holds(d.used) && (p.MovingFor != Rebuild || !d.holdsByEvicting(d.used))
}

// revertMoves cancels two kinds of the balancer's own moves: those that cannot finish, and rebuilds whose original
// replica has returned.
func (l *layout) revertMoves() {
	for _, p := range l.parts {
		if p.MovingFor == "" || len(p.Adding) != len(p.Removing) || p.Leader == model.NoNode {
			continue
		}
		revertsAll := l.sourcesTakeBack(p)
		for i, id := range p.Adding {
			target, source := l.index[id], l.index[p.Removing[i]]
			if !revertsAll && !l.mustStopCopying(p, target) {
				continue
			}
			l.note(Revert, Subject{Node: id}, "", p)
			l.moveReplica(p, target, source, Revert)
			p.dirs[slices.Index(p.nodes, source)] = noDir // The replica stays in the directory that it is in.
			p.settled = true
		}
	}
}

// sourcesTakeBack reports whether a reassignment should be reverted, because the nodes that the partition is leaving
// have become the better place for it.
func (l *layout) sourcesTakeBack(p *part) bool {
	switch {
	case slices.ContainsFunc(p.Removing, func(id model.NodeID) bool { return l.nodes[l.index[id]].Down || slices.Contains(p.Offline, id) }):
		return false
	case p.MovingFor == Rebuild:
		return !slices.ContainsFunc(p.Removing, func(id model.NodeID) bool { return !slices.Contains(p.ISR, id) })
	}
	return slices.ContainsFunc(p.nodes, func(n int) bool { return l.isStranded(p, n) })
}

// mustStopCopying reports whether a new replica must be given up because it has failed or would fill its disk. The exception is a
// rebuild that can be redirected to another node. The replica is given up even if the one that it replaces is down,
// because a full disk would also stop the target's other replicas.
func (l *layout) mustStopCopying(p *part, target int) bool {
	if !l.overflows(p, target) && !slices.Contains(p.Offline, l.nodes[target].ID) {
		return false
	}
	to, _ := l.bestTarget(p, target, Rebuild, anyNode)
	return to < 0 || p.MovingFor != Rebuild
}

// drain moves the replicas off a node.
func (l *layout) drain(from int, dropReplicas bool) {
	for _, p := range l.parts {
		if !p.has(from) || p.reason != "" && p.reason.Priority() == 1 {
			continue
		}
		led := p.nodes[0] == from
		if dropReplicas && len(p.nodes) > 1 && p.Leader != model.NoNode && !l.hasSpareNode(p) {
			l.dropReplica(p, from, Drain)
		}
		if p.has(from) && l.replace(p, from, Drain, "") == NoLeader || !led {
			continue
		}
		if to := l.leastLeading(p, func(int) bool { return true }); to >= 0 && to != p.nodes[0] {
			l.setLeader(p, to, Drain)
		}
	}
}

// hasSpareNode reports whether a node that is up and not drained lacks a replica, even if it cannot take one right now.
func (l *layout) hasSpareNode(p *part) bool {
	for i, n := range l.nodes {
		if !n.Down && !n.Drained && !p.has(i) {
			return true
		}
	}
	return false
}
