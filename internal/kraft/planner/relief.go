package planner

import (
	"cmp"
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// reliefGap is how much emptier than the source a disk must remain when it takes a replica to relieve it.
const reliefGap = 0.05

// relieveDisks moves replicas off the disks that are above highUsage, the fullest first.
func (l *layout) relieveDisks() {
	type place struct{ node, dir int }
	var full []place
	for n := range l.nodes {
		for i, d := range l.nodes[n].dirs {
			if d.fraction(d.used) > highUsage && !l.nodes[n].Down && l.nodes[n].isMeasured() {
				full = append(full, place{n, i})
			}
		}
	}
	usage := func(at place) float64 {
		d := &l.nodes[at.node].dirs[at.dir]
		return d.fraction(d.used)
	}
	slices.SortStableFunc(full, func(a, b place) int { return cmp.Compare(usage(b), usage(a)) })
	for _, at := range full {
		l.relieve(at.node, at.dir)
	}
}

func (l *layout) relieve(n, at int) {
	d := &l.nodes[n].dirs[at]
	subject := Subject{Node: l.nodes[n].ID, Dir: d.Path, DiskLimit: l.nodes[n].DiskLimit}
	isRelieved := func() bool { return d.fraction(d.used) <= highUsage }
	// First check that some node has room at all. With many full disks, finding that out for each replica would be slow.
	if slices.ContainsFunc(l.nodes, func(x node) bool { return x.open && x.usageWith(0) <= d.fraction(d.used)-reliefGap }) {
		candidates := l.reliefCandidates(n, at)
		for _, keepRacks := range []bool{true, false} {
			for _, p := range candidates {
				if isRelieved() || !keepRacks && d.fraction(d.used) <= criticalUsage {
					break
				}
				if p.reason == "" && l.moveOff(p, n, d, keepRacks) {
					l.note(DiskUsage, subject, "", p)
				}
			}
		}
	}
	if !isRelieved() {
		l.note(DiskUsage, subject, NoRoom, nil)
	}
}

// reliefCandidates returns the replicas in a directory in the order in which they should leave: explicit placements
// last, and otherwise the largest first, except for those that are far larger than necessary.
func (l *layout) reliefCandidates(n, at int) (candidates []*part) {
	for _, p := range l.parts {
		i := slices.Index(p.nodes, n)
		if i < 0 || p.dirs[i] != at || p.Bytes == 0 || p.Leader == model.NoNode || p.IsChangingDirs() {
			continue
		}
		if !p.IsMoving() || l.isStranded(p, n) {
			candidates = append(candidates, p)
		}
	}
	d := &l.nodes[n].dirs[at]
	enough := d.used - balancedUsage*float64(d.Total)
	rank := func(p *part) (class int, size float64) {
		if p.Explicit || p.ExplicitDirs {
			class = 2
		}
		if p.bytes > enough {
			return class + 1, p.bytes
		}
		return class, -p.bytes
	}
	slices.SortStableFunc(candidates, func(a, b *part) int {
		classA, sizeA := rank(a)
		classB, sizeB := rank(b)
		return cmp.Or(cmp.Compare(classA, classB), cmp.Compare(sizeA, sizeB))
	})
	return candidates
}

// moveOff moves a replica off a directory, preferably to another one of the same node, and reports whether it could.
func (l *layout) moveOff(p *part, from int, d *dir, keepRacks bool) bool {
	n, limit := &l.nodes[from], min(d.fraction(d.used)-reliefGap, criticalUsage)
	if n.open && !p.IsMoving() && n.usageWith(p.bytes) <= limit {
		l.moveToDir(p, from, n.chooseDir(p.bytes), DiskUsage)
		return true
	}
	if p.Chained {
		return false
	}
	to, _ := l.bestTarget(p, from, DiskUsage, func(to int, usage float64) bool {
		return usage <= limit && l.nodes[to].isMeasured() && (!keepRacks || l.keepsRacks(p, from, to))
	})
	if to >= 0 {
		l.moveReplica(p, from, to, DiskUsage)
	}
	return to >= 0
}
