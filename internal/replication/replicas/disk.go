package replicas

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// disk is one data directory and what goes on in it.
type disk struct {
	owner    *Replicas
	dir      *datadir.Dir
	flusher  *flusher
	awaited  atomic.Int64 // Bytes of appends that somebody waited for.
	placed   atomic.Int64 // Partitions here.
	planned  int64        // Those that are decided and not made yet; guarded by the lock of the table.
	unsure   atomic.Bool  // Load found directories that may not be durable.
	outdated atomic.Int64 // Logs that load has put away because others have the partitions.
	told     atomic.Bool  // The cluster knows that it failed.
	saidFull bool         // The keeper has said so.
	recovery datadir.Recovery
	made     model.Offset // See appliedFile; math.MaxInt64 if not known.
	// failed is nil while the disk can be used. It has no lock: who holds that of the
	// table of partitions asks, too.
	failed atomic.Pointer[error]
	// unread is why the start could not read the journal, or list the logs: what is here is not known.
	unread error

	mu struct {
		lockorder.Mutex[lockorder.Disk]
		// unmade are partitions whose directory could not be made.
		unmade map[model.Partition]struct{}
		// refused are partitions that there was no space for: see refuse.
		refused map[model.Partition]bool
	}
	early       chan struct{} // Wakes the keeper.
	beat        chan struct{} // See Beat.
	marks       marks
	journal     journal
	retention   retention
	trimmer     *trimmer
	cleaned     cleaned
	checkpoints checkpoints
}

func openDisk(r *Replicas, d *datadir.Dir) (*disk, error) {
	k := &disk{owner: r, dir: d, early: make(chan struct{}, 1), beat: make(chan struct{})}
	k.journal.init(k)
	k.trimmer = newTrimmer(k)
	k.trimmer.reconfigure(r.config.Load())
	k.retention.init(k)
	k.checkpoints.init(k)
	k.mu.unmade, k.mu.refused = map[model.Partition]struct{}{}, map[model.Partition]bool{}
	k.flusher = newFlusher(k)
	var err error
	if k.recovery, err = d.TakeRecovery(); err != nil {
		return nil, err
	}
	for _, err := range k.recovery.Damaged {
		r.opts.Log.Warn("ignoring damaged checkpoint file, rebuilding it", "err", err)
	}
	k.marks.load(k, k.recovery.Marks)
	k.checkpoints.loaded = maps.Clone(k.recovery.HighWatermarks)
	k.loadCleaned()
	offsets, err := d.Checkpoint(appliedFile)
	switch {
	case err == nil:
		k.made = offsets[appliedKey()]
	case errors.Is(err, datadir.ErrDamaged): // What is missing was made, as far as anybody knows, and is no new partition.
		r.opts.Log.Warn("ignoring damaged checkpoint file, rebuilding it", "err", err)
		k.made = math.MaxInt64
	default:
		return nil, err
	}
	return k, nil
}

// wakeKeeper has the keeper look at what is early.
func (d *disk) wakeKeeper() {
	select {
	case d.early <- struct{}{}:
	default:
	}
}

// replicaOf is the replica of a partition, nil if it was retired or moved away
// meanwhile.
func (d *disk) replicaOf(p *partition.Partition) *replica {
	if x := d.owner.opened(p.ID); x != nil && x.Partition == p && x.disk == d {
		return x
	}
	return nil
}

// each calls do for every partition that lies here.
func (d *disk) each(do func(*replica)) {
	d.owner.openRest()
	for _, x := range d.all() {
		do(x)
	}
}

// all are the partitions that lie here and are open by now.
func (d *disk) all() (all []*replica) {
	d.owner.eachOpened(func(x *replica) {
		if x.disk == d {
			all = append(all, x)
		}
	})
	return all
}

// partitionOptions are those of a partition that lies here.
func (d *disk) partitionOptions(p model.Partition, cfg *config.Topic, log commitlog.Options) partition.Options {
	r := d.owner
	return partition.Options{
		FS: d.dir.FS(), Dir: d.dir.LogPath(p.String()), ID: p, Self: r.opts.Self,
		Log: log, Config: cfg, ProducerExpiry: r.config.Load().ProducerExpiration, MaxLag: r.config.Load().Cluster.Lag,
		Unverified: !r.config.Load().Coordinators.Txn.Verify, Home: d,
	}
}

// logOptions is what commitlog has to know of a partition; found says that its
// directory has a past.
func (d *disk) logOptions(p model.Partition, found bool) commitlog.Options {
	o := commitlog.Options{Events: d.tell(p)}
	if !found {
		return o
	}
	o.CleanedTo = d.cleaned.atStart[p]
	return d.recovery.Options(p, o)
}

// tell logs what happens to a log.
func (d *disk) tell(p model.Partition) func(commitlog.Event) {
	log := d.owner.opts.Log
	return func(e commitlog.Event) {
		attrs := []any{"topic", p.Topic, "partition", p.Index, "offset", e.Offset, "bytes", e.Bytes}
		if e.Err != nil {
			attrs = append(attrs, "err", e.Err)
		}
		if e.Kind == commitlog.EventRolled {
			d.trimmer.hasRolled(p)
		}
		switch e.Kind {
		case commitlog.EventOffline, commitlog.EventMarkLost:
			log.Error(string(e.Kind), attrs...)
		case commitlog.EventTornTail, commitlog.EventDropped, commitlog.EventIndexRebuilt:
			log.Warn(string(e.Kind), attrs...)
		case commitlog.EventSuspect: // The scrubber logs what it finds.
			d.owner.scrubber.schedule(p)
			log.Debug(string(e.Kind), attrs...)
		case commitlog.EventDeleted: // There may be many: who deletes sums them up.
			d.retention.deleted.segments.Add(1)
			d.retention.deleted.bytes.Add(e.Bytes)
			log.Debug(string(e.Kind), attrs...)
		default:
			log.Debug(string(e.Kind), attrs...)
		}
	}
}

// failUnlessShort is fail for what is tried again: a disk that is full has not
// failed, nor has that of a process without descriptors.
func (d *disk) failUnlessShort(what string, err error) {
	switch {
	case err == nil:
	case vfs.IsNoSpace(err):
		d.owner.opts.Log.Error("disk full", "dir", d.dir.Path(), "doing", what, "err", err)
	case isShortage(err):
		d.owner.opts.Log.Error("out of file descriptors or memory", "dir", d.dir.Path(), "doing", what, "err", err)
	default:
		d.fail(err)
	}
}

// retire closes a partition of a deleted topic and renames its directory; it is
// removed after file.delete.delay.ms.
func (d *disk) retire(x *replica) error {
	d.placed.Add(-1)
	if err := x.Close(); err != nil {
		// A full disk has no space for its indexes: no matter.
		d.owner.opts.Log.Debug("cannot close deleted log", "topic", x.ID.Topic, "partition", x.ID.Index, "err", err)
	}
	d.marks.forgetGrown(x.Partition)
	d.retention.forget(x.Partition)
	d.trimmer.forget(x.ID)
	return d.putAway(x.ID)
}

// fresh prepares a partition that is made now: what files say of one that had its
// name must not count.
func (d *disk) fresh(p model.Partition) error {
	if err := d.freshCleaned(p); err != nil {
		return err
	}
	if err := d.checkpoints.fresh(p); err != nil {
		return err
	}
	return d.marks.fresh(p)
}

// putAway renames the directory of a deleted topic's partition.
func (d *disk) putAway(p model.Partition) error {
	d.marks.forget(p)
	d.checkpoints.isUncertain(p)
	d.forgetCleaned(p)
	var name string
	err := d.dir.Spend(func() (err error) {
		name, err = d.dir.RetireLog(p, datadir.Deleted, d.owner.opts.Random)
		return err
	})
	if err != nil {
		return err
	}
	d.retention.removeLater(name)
	return nil
}

// close marks the logs that need it, closes all, and says that all is well, if
// it is.
func (d *disk) close(brokerEpoch int64) error {
	if d.hasFailed() != nil {
		d.closeFailed()
		return nil
	}
	var stale []*replica
	var failed error
	d.each(func(x *replica) {
		if err := x.Err(); err != nil {
			failed = err
		} else if d.marks.stale(x) {
			stale = append(stale, x)
		}
	})
	err := d.marks.take(stale, len(stale))
	if err == nil {
		err = d.marks.write(true)
	}
	if err == nil {
		d.checkpoints.forget()
		err = errors.Join(d.checkpoints.writeCommitted(), d.checkpoints.writeStarts())
	}
	d.judge(err)
	err = errors.Join(err, d.journal.close())
	d.each(func(x *replica) { err = errors.Join(err, x.Close()) })
	if err == nil && failed == nil && d.hasFailed() == nil {
		err = d.dir.WriteClean(brokerEpoch)
	}
	if err = errors.Join(err, d.dir.Close()); err != nil {
		return fmt.Errorf("close %s: %w", d.dir.Path(), err)
	}
	return nil
}

// closeFailed gives back the files of a disk that does not work: nothing that
// it says matters.
func (d *disk) closeFailed() {
	for _, x := range d.all() {
		x.Close()
	}
	d.journal.abandon()
	d.dir.Close()
}
