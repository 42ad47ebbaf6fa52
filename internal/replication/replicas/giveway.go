package replicas

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/replication/strays"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// Kept topics leave a tenth of a file system free, within these bounds. The lower one exceeds what a full disk needs to take
// writes again, and the upper ones last for several seconds at a fast disk's speed.
const (
	minFreeBesideKept       = 64 << 20
	maxFreeBesideKept       = 10 << 30
	maxFreeInodesBesideKept = 100_000
)

// inodesPerLog covers a new log's directory and files.
const inodesPerLog = 8

func inodesBesideKept(u vfs.Usage) int64 { return min(u.Inodes/10, maxFreeInodesBesideKept) }

func bytesBesideKept(u vfs.Usage) int64 {
	return min(max(u.Total/10, minFreeBesideKept), maxFreeBesideKept)
}

// HasRoomToKeep reports whether the logs of a topic that is deleted now would stay, instead of giving way at once.
func (r *Replicas) HasRoomToKeep() bool {
	return !slices.ContainsFunc(r.disks, func(d *logDir) bool {
		u, err := d.dir.Usage()
		percent := d.trimmer.Percent()
		return err == nil && (u.Free < bytesBesideKept(u) || u.FreeInodes < inodesBesideKept(u) || percent > 0 && u.Above(percent) > 0 || d.dir.RejectsAppends())
	})
}

// giveWayIfFilling erases logs of kept topics before the disk is full.
func (d *logDir) giveWayIfFilling() {
	if d.failure() != nil || d.owner.strays.Bytes(d) == 0 {
		return
	}
	if u, err := d.dir.Usage(); err == nil {
		d.GiveWay(bytesBesideKept(u) - u.Free)
		d.freeInodes(u, inodesBesideKept(u))
	}
}

// giveWayIfOverQuota erases logs of kept topics if appends fail for a reason that does not show in the usage.
func (d *logDir) giveWayIfOverQuota() {
	if d.failure() == nil && d.owner.strays.Bytes(d) > 0 && d.dir.RejectsAppends() {
		d.GiveWay(minFreeBesideKept)
	}
}

// giveWayTo makes room for new logs, which may need more inodes than giveWayIfFilling has left. Metadata waits meanwhile,
// so it leaves the ordinary case to that function.
func (d *logDir) giveWayTo(logs int) {
	if d.failure() != nil {
		return
	}
	if u, err := d.dir.Usage(); err == nil {
		d.freeInodes(u, inodesBesideKept(u)/2+int64(logs)*inodesPerLog)
	}
}

// giveWayAfterRoll runs before each append, because a burst of new segments can take all inodes between two calls of
// giveWayIfFilling. The appends take turns, or each would erase logs for the same lack.
func (d *logDir) giveWayAfterRoll() {
	if !d.hasRolled.Load() || !d.hasRolled.Swap(false) || d.owner.strays.Bytes(d) == 0 {
		return
	}
	d.giveWayTurn <- struct{}{}
	defer func() { <-d.giveWayTurn }()
	d.giveWayTo(1)
}

// freeInodes frees inodes if fewer than wanted are left. It frees a quarter of the margin more, so that it runs seldom.
func (d *logDir) freeInodes(u vfs.Usage, wanted int64) {
	if u.Inodes == 0 || u.FreeInodes >= wanted {
		return
	}
	d.FailUnlessTransient("remove", d.retention.RemoveNow(true)) // What is erased already goes first.
	if u, err := d.dir.Usage(); err == nil && u.FreeInodes < wanted {
		d.giveWay(strays.Space{Inodes: wanted + inodesBesideKept(u)/4 - u.FreeInodes})
	}
}

// GiveWay erases logs of kept topics on the disk's file system to free some bytes, and reports whether there were any.
func (d *logDir) GiveWay(bytes int64) (erased bool) { return d.giveWay(strays.Space{Bytes: bytes}) }

func (d *logDir) giveWay(lacking strays.Space) (erased bool) {
	for _, o := range d.sameFileSystem() {
		if !lacking.IsPositive() || o.failure() != nil {
			continue
		}
		if rest := d.owner.strays.GiveWay(o, lacking); rest != lacking {
			lacking, erased = rest, true
			o.FailUnlessTransient("remove", o.retention.RemoveNow(true))
		}
	}
	return erased
}
