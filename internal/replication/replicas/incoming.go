package replicas

import (
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/model"
)

// incoming tracks the replicas that reassignments are copying to a disk, so that no move deletes records through
// log.retention.disk.percent. The trimmer does not count their bytes. They stop fetching above the limit, because their
// bytes would count once they had joined the ISR.
type incoming struct {
	disk *logDir
	mu   struct {
		lockorder.Mutex[lockorder.Incoming]
		copying map[model.Partition]*replica
		paused  map[model.Partition]struct{}
	}
}

func (in *incoming) init(d *logDir) {
	in.disk, in.mu.copying, in.mu.paused = d, map[model.Partition]*replica{}, map[model.Partition]struct{}{}
}

// isIncoming reports whether a reassignment is adding the local replica, which has yet to catch up.
func (r *Replicas) isIncoming(p *metadata.Partition) bool {
	return controller.ElectionView(p).IsBeingCopied(r.opts.Self)
}

// track notes the assignment that a replica has just been given.
func (in *incoming) track(x *replica, p *metadata.Partition) {
	if !in.disk.owner.isIncoming(p) {
		in.forget(x.ID)
		return
	}
	in.mu.Lock()
	in.mu.copying[x.ID] = x
	in.mu.Unlock()
	if x.Log().Size() > 0 && !in.disk.trimmer.HasRoomFor(0) {
		in.pause(x)
	}
}

// forget notes that a replica has caught up, or has left the disk.
func (in *incoming) forget(p model.Partition) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.mu.copying[p] != nil {
		delete(in.mu.copying, p)
		in.disk.trimmer.SegmentRolled(p) // The trimmer has skipped its segments so far.
	}
}

func (in *incoming) has(p model.Partition) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.mu.copying[p] != nil
}

func (in *incoming) all() []*replica {
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.Collect(maps.Values(in.mu.copying))
}

// pauseIfFull pauses the replicas if the appends in progress take the disk above its limit. It runs before such an append,
// because the fetch that follows could tell the leader that the replica has caught up.
func (in *incoming) pauseIfFull() {
	if t := in.disk.trimmer; !t.HasRoomFor(t.AppendingBytes()) {
		in.pause(in.all()...)
		in.disk.owner.fetchers.Apply()
		t.Wake()
	}
}

func (in *incoming) pause(replicas ...*replica) {
	for _, x := range replicas {
		in.disk.owner.fetchers.Remove(x.id, x.ID.Index)
		in.mu.Lock()
		isFirst := len(in.mu.paused) == 0
		in.mu.paused[x.ID] = struct{}{}
		in.mu.Unlock()
		if isFirst {
			in.disk.owner.opts.Log.Warn("new replicas are waiting for room below log.retention.disk.percent", "dir", in.disk.dir.Path(),
				"action", "add space, raise the limit, or delete records with 'barnabas topic trim'")
		}
	}
}

// resume lets the paused replicas fetch again if the disk has room. It also resumes one that was paused while it joined the ISR.
func (in *incoming) resume() error {
	in.mu.Lock()
	paused := slices.Collect(maps.Keys(in.mu.paused))
	in.mu.Unlock()
	for _, p := range paused {
		if in.has(p) && !in.disk.trimmer.HasRoomFor(0) {
			continue
		}
		in.mu.Lock()
		delete(in.mu.paused, p)
		in.mu.Unlock()
		if x := in.disk.owner.lookupOpen(p); x != nil && x.err == nil {
			in.disk.owner.reassign(x.Partition)
		}
	}
	return nil
}

// waiting returns the replicas that wait for room.
func (in *incoming) waiting() (all []*replica) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for p := range in.mu.paused {
		if x := in.mu.copying[p]; x != nil {
			all = append(all, x)
		}
	}
	return all
}

// AwaitingRoom counts the targets of moves in a log directory that wait for room below log.retention.disk.percent.
func (r *Replicas) AwaitingRoom(dir string) int {
	for _, d := range r.disks {
		if d.dir.Path() == dir {
			return len(d.incoming.waiting())
		}
	}
	return 0
}

// ExemptBytes returns the size of the logs on the disk's file system that are not replicas yet, or no longer: incoming
// and future replicas, and stray logs.
func (d *logDir) ExemptBytes() (bytes int64) {
	for _, o := range d.sameFileSystem() {
		copying := o.incoming.all()
		if len(copying) > 0 {
			bytes += o.trimmer.AppendingBytes() // An append takes space before the log's size includes it.
		}
		for _, x := range copying {
			bytes += x.Log().Size()
		}
		for _, m := range d.owner.movesTo(o) {
			bytes += m.size.Load()
		}
		bytes += o.owner.strays.Bytes(o)
	}
	return bytes
}
