package planner

import (
	"cmp"
	"math"
	"slices"
)

// The thresholds of disk usage, as fractions of [Dir.Within]. The gaps between them keep a replica from returning to the
// disk that it just left.
const (
	// balancedUsage is the highest usage to which balancing (goal 4) fills a disk, unless the source disk is as full.
	balancedUsage = 0.75
	// highUsage is the usage above which replicas move off a disk.
	highUsage = 0.80
	// spreadUsage is the highest usage to which spreading over racks (goal 3) fills a disk, unless the source disk is as full.
	spreadUsage = 0.85
	// criticalUsage is the usage above which space matters more than rack awareness.
	criticalUsage = 0.90
)

// Reserve returns the bytes that no move may take from a file system.
func Reserve(total int64) int64 { return min(total/20, 10<<30) }

// dir tracks the space of a log directory during planning.
type dir struct {
	Dir // The part of the directory below the node's log.retention.disk.percent; see [Dir.Within].
	// size is like Total, but includes reserved space. The amount reserved can vary, and equal disks must get exactly equal shares.
	size float64
	// ceiling is the most bytes that the whole file system may hold, regardless of the node's log.retention.disk.percent.
	ceiling float64
	// used is the file system's usage after all moves. peak is its usage if all incoming replicas arrive before any leaves.
	used, peak float64
	// bytes and replicas count only what the partitions put there.
	bytes, replicas float64
	// evictable is how many of the bytes that were here before any move the node may evict to stay below its
	// log.retention.disk.percent.
	evictable float64
}

func newDirs(n *Node) []dir {
	dirs := make([]dir, len(n.Dirs))
	for i, d := range n.Dirs {
		whole, used := d.Within(0).Total, d.Within(0).Total-d.Free
		dirs[i] = dir{
			Dir: d.Within(n.DiskLimit), size: float64(d.Total) * float64(cmp.Or(n.DiskLimit, 100)) / 100, ceiling: float64(whole - Reserve(whole)),
			used: float64(used - d.Freeing), peak: float64(used),
		}
	}
	return dirs
}

// add adds a replica to the directory's totals or, if by is -1, subtracts it. isNew means that the replica was not there
// before the plan.
func (d *dir) add(bytes, by float64, isNew bool) {
	d.used, d.bytes, d.replicas = d.used+by*bytes, d.bytes+by*bytes, d.replicas+by
	if isNew {
		d.peak += by * bytes
	}
}

// fraction returns bytes as a fraction of the disk, or 0 if its size is unknown.
func (d *dir) fraction(bytes float64) float64 {
	if d.Total <= 0 {
		return 0
	}
	return bytes / float64(d.Total)
}

// capacity returns the size of the disk, or less if other files take most of it. It changes only in coarse steps, so that
// shares do not follow every change in free space.
func (d *dir) capacity() float64 {
	const step = 4
	capacity, usable := d.size, max(float64(d.Total)-d.used+d.bytes, 1)
	for capacity > step*usable {
		capacity /= step
	}
	return capacity
}

func (n *node) capacity() (bytes float64) {
	for i := range n.dirs {
		if !n.dirs[i].Cordoned {
			bytes += n.dirs[i].capacity()
		}
	}
	return bytes
}

func (d *dir) measuredUsage() float64 { return d.fraction(float64(d.Total - d.Free)) }

func (d *dir) holds(bytes float64) bool {
	return d.Total <= 0 || bytes <= float64(d.Total-Reserve(d.Total))
}

// holdsByEvicting reports whether the directory can take a usage above the node's log.retention.disk.percent, if the
// node then evicts segments that are in remote storage. It counts on half of the evictable bytes, because the newest
// segments are not uploaded yet.
func (d *dir) holdsByEvicting(usage float64) bool {
	return d.evictable > 0 && usage <= d.ceiling && usage-float64(d.Total) <= d.evictable/2
}

// makesRoomFor reports whether the directory can take one more replica if the node may evict uploaded segments for it.
func (d *dir) makesRoomFor(bytes float64) bool {
	return !d.Cordoned && d.holdsByEvicting(d.peak+bytes)
}

func (n *node) makesRoomFor(bytes float64) bool {
	return slices.ContainsFunc(n.dirs, func(d dir) bool { return d.makesRoomFor(bytes) })
}

// usageWith returns the peak usage with one more replica, or +Inf if the directory cannot take it.
func (d *dir) usageWith(bytes float64) float64 {
	if d.Cordoned || !d.holds(d.peak+bytes) {
		return math.Inf(1)
	}
	return d.fraction(d.peak + bytes)
}

func (n *node) isMeasured() bool { return len(n.dirs) > 0 && !n.Stale }

// usageWith is like [dir.usageWith] for the node's best directory. It is 0 if the directories are unknown.
func (n *node) usageWith(bytes float64) (least float64) {
	for i := range n.dirs {
		if usage := n.dirs[i].usageWith(bytes); i == 0 || usage < least {
			least = usage
		}
	}
	return least
}

// emptyReplicaBytes is added to each replica's size when directories are compared, so that empty replicas are spread too.
const emptyReplicaBytes = 1 << 20

// chooseDir returns the directory for a new replica. That is the least loaded of the directories with ample room or, if
// there is none, the emptiest.
func (n *node) chooseDir(bytes float64) int {
	if len(n.dirs) <= 1 {
		return len(n.dirs) - 1
	}
	limit, best, least := max(n.usageWith(bytes), balancedUsage), noDir, math.Inf(1)
	mustEvict := math.IsInf(limit, 1) && n.makesRoomFor(bytes)
	for i := range n.dirs {
		d := &n.dirs[i]
		if mustEvict && !d.makesRoomFor(bytes) {
			continue
		}
		if load := (d.bytes + d.replicas*emptyReplicaBytes) / float64(max(d.Total, 1)); d.usageWith(bytes) <= limit && load < least {
			best, least = i, load
		}
	}
	return best
}

// accountFor counts an existing replica, reserves space for what it has yet to copy, and returns its directory.
func (n *node) accountFor(p *part) int {
	if len(n.dirs) == 0 || slices.Contains(p.Offline, n.ID) {
		return noDir
	}
	var at int
	missing := p.bytes
	if log := p.LogOn(n.ID); log == nil {
		at = n.chooseDir(p.bytes)
	} else if at, missing = log.Dir, p.bytes-float64(log.Bytes); !log.Future && slices.Contains(p.ISR, n.ID) {
		// An in-sync replica has nothing left to copy even if it is smaller than the others, because each replica
		// deletes and compacts its own segments.
		missing = 0
	}
	d := &n.dirs[at]
	d.used, d.peak, d.bytes, d.replicas = d.used+missing, d.peak+missing, d.bytes+p.bytes, d.replicas+1
	if p.Evictable && !p.awaits(n.ID) {
		d.evictable += p.bytes
	}
	return at
}

// dirOf returns the directory of a node's replica, or nil if it is unknown.
func (l *layout) dirOf(p *part, n int) *dir {
	if at := p.dirs[slices.Index(p.nodes, n)]; at != noDir {
		return &l.nodes[n].dirs[at]
	}
	return nil
}

// hasRoomToBalance reports whether balancing (goal 4) may move a replica from one directory, which may be nil, to
// another. Where all disks are well filled, balancing continues between equally full ones, but never takes one above
// highUsage.
func hasRoomToBalance(from, to *dir, bytes float64) bool {
	const equallyFull = 0.01
	after := to.usageWith(bytes)
	return after <= balancedUsage || from != nil && after <= from.measuredUsage()+equallyFull && (after <= highUsage || to.measuredUsage() > highUsage)
}
