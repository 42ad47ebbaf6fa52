package replicas

import (
	"errors"
	"io/fs"

	"github.com/barnabas-log/barnabas/internal/lib/locked"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/model"
)

// strayWorkers is how many replicas of a disk become stray at a time. Their syncs then share the file system's commits.
const strayWorkers = 16

// releases tracks a disk's removed replicas that are becoming stray logs. That takes several syncs each, so it happens in the
// background: clients learn of the new leaders only once Publish has returned. If the node fails first, its next startup
// finds the logs unassigned.
type releases struct {
	// done has a channel for each partition, which is closed once its directory is renamed. Batches end in order, and last
	// is closed at the end of the latest.
	done locked.Map[lockorder.Disk, model.Partition, chan struct{}]
	last chan struct{}
}

// releaseReplicas starts to turn removed replicas into stray logs. They have left the table.
// The caller holds changing.
func (r *Replicas) releaseReplicas(removed []removedReplica) {
	if len(removed) == 0 {
		return
	}
	r.fetchers.Apply() // Stop fetching before the logs are closed.
	byDisk := map[*logDir][]removedReplica{}
	for _, x := range removed {
		byDisk[x.replica.disk] = append(byDisk[x.replica.disk], x)
	}
	for d, some := range byDisk {
		d.release(some)
	}
}

func (d *logDir) release(removed []removedReplica) {
	previous, done := d.releases.last, make(chan struct{})
	d.releases.last = done
	renamed := make([]chan struct{}, len(removed))
	for i, x := range removed {
		renamed[i] = make(chan struct{})
		d.releases.done.Set(x.partition, renamed[i])
	}
	go func() {
		defer close(done)
		if previous != nil {
			<-previous
		}
		parallel.For(strayWorkers, len(removed), func(i int) {
			p, x := removed[i].partition, removed[i].replica
			defer close(renamed[i])
			defer d.releases.done.Delete(p)
			isDeleted := d.owner.image.Load().TopicByID(x.id) == nil
			if isDeleted && x.Partition != nil && x.Log().Err() == nil { // A clean shutdown vouches for this log too, but will not sync it.
				d.checkDiskError(x.Log().Sync())
			}
			if _, err := d.makeStray(p, x); err != nil && !errors.Is(err, fs.ErrNotExist) {
				d.owner.opts.Log.Error("cannot rename the directory of a removed replica", "topic", p.Topic, "partition", p.Index, "err", err)
				d.checkDiskError(err)
			}
			if isDeleted { // The topic may be purged before a review sees that it is kept.
				d.owner.strays.TopicDeleted(x.id, p.Index)
			}
		})
	}()
}

// awaitRelease waits until a partition's former replica, if any, is a stray log. The caller holds changing.
func (r *Replicas) awaitRelease(p model.Partition) {
	for _, d := range r.disks {
		if done := d.releases.done.Get(p); done != nil {
			<-done
		}
	}
}

// awaitReleases waits until all replicas that were removed so far are stray logs.
func (r *Replicas) awaitReleases() {
	for _, d := range r.disks {
		r.changing.Lock()
		last := d.releases.last
		r.changing.Unlock()
		if last != nil {
			<-last
		}
	}
}
