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

// disk is one log directory and its background work.
type disk struct {
	owner    *Replicas
	dir      *datadir.Dir
	flusher  *flusher
	awaited  atomic.Int64 // Total bytes of awaited appends.
	placed   atomic.Int64 // Number of partitions here.
	planned  int64        // Partitions assigned here but not created yet; guarded by the partition table's lock.
	unsure   atomic.Bool  // Load found directories that may not be durable.
	outdated atomic.Int64 // Logs that load renamed to -stray because their partitions were reassigned.
	told     atomic.Bool  // The failure has been reported to the controller.
	saidFull bool         // The keeper has logged that the disk is full.
	recovery datadir.Recovery
	made     model.Offset // See appliedFile; math.MaxInt64 if not known.
	// failed is nil while the disk is usable. It is atomic because it is also read under the partition table's
	// lock.
	failed atomic.Pointer[error]
	// unread is the startup error from reading the journal or listing the logs. If set, the disk's contents are
	// unknown.
	unread error

	mu struct {
		lockorder.Mutex[lockorder.Disk]
		// unmade are partitions whose directory could not be created.
		unmade map[model.Partition]struct{}
		// refused are partitions that failed for lack of resources; see refuse.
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
	case errors.Is(err, datadir.ErrDamaged): // Assume that all partitions were created, so that a missing one is not treated as new.
		r.opts.Log.Warn("ignoring damaged checkpoint file, rebuilding it", "err", err)
		k.made = math.MaxInt64
	default:
		return nil, err
	}
	return k, nil
}

// wakeKeeper makes the keeper run urgent jobs ahead of schedule.
func (d *disk) wakeKeeper() {
	select {
	case d.early <- struct{}{}:
	default:
	}
}

// replicaOf returns the replica for p, or nil if it has been removed or moved to another disk.
func (d *disk) replicaOf(p *partition.Partition) *replica {
	if x := d.owner.opened(p.ID); x != nil && x.Partition == p && x.disk == d {
		return x
	}
	return nil
}

// each calls do for every partition on this disk.
func (d *disk) each(do func(*replica)) {
	d.owner.openRest()
	for _, x := range d.all() {
		do(x)
	}
}

// all returns the partitions on this disk that are already open.
func (d *disk) all() (all []*replica) {
	d.owner.eachOpened(func(x *replica) {
		if x.disk == d {
			all = append(all, x)
		}
	})
	return all
}

// partitionOptions returns the options for a partition on this disk.
func (d *disk) partitionOptions(p model.Partition, cfg *config.Topic, log commitlog.Options) partition.Options {
	r := d.owner
	return partition.Options{
		FS: d.dir.FS(), Dir: d.dir.LogPath(p.String()), ID: p, Self: r.opts.Self,
		Log: log, Config: cfg, ProducerExpiry: r.config.Load().ProducerExpiration, MaxLag: r.config.Load().Cluster.Lag,
		Unverified: !r.config.Load().Coordinators.Txn.Verify, Home: d,
	}
}

// logOptions returns the commitlog options for a partition. found means that its directory already existed.
func (d *disk) logOptions(p model.Partition, found bool) commitlog.Options {
	o := commitlog.Options{Events: d.tell(p)}
	if !found {
		return o
	}
	o.CleanedTo = d.cleaned.atStart[p]
	return d.recovery.Options(p, o)
}

// tell returns the handler that logs a partition's commitlog events.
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
		case commitlog.EventDeleted: // There may be many, so the deleter logs a summary.
			d.retention.deleted.segments.Add(1)
			d.retention.deleted.bytes.Add(e.Bytes)
			log.Debug(string(e.Kind), attrs...)
		default:
			log.Debug(string(e.Kind), attrs...)
		}
	}
}

// failUnlessShort fails the disk unless err is a lack of space, file descriptors or memory. Those are only logged,
// because the operation is retried.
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
		// Harmless: a full disk has no space for the indexes.
		d.owner.opts.Log.Debug("cannot close deleted log", "topic", x.ID.Topic, "partition", x.ID.Index, "err", err)
	}
	d.marks.forgetGrown(x.Partition)
	d.retention.forget(x.Partition)
	d.trimmer.forget(x.ID)
	return d.putAway(x.ID)
}

// fresh prepares for a new partition by removing checkpoint entries of an earlier one with the same name.
func (d *disk) fresh(p model.Partition) error {
	if err := d.freshCleaned(p); err != nil {
		return err
	}
	if err := d.checkpoints.fresh(p); err != nil {
		return err
	}
	return d.marks.fresh(p)
}

// putAway renames a removed partition's directory to -delete and schedules its removal.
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

// close stores the outstanding recovery points, closes all logs and, if nothing failed, writes the clean shutdown
// marker.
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

// closeFailed closes the files of a failed disk and ignores errors.
func (d *disk) closeFailed() {
	for _, x := range d.all() {
		x.Close()
	}
	d.journal.abandon()
	d.dir.Close()
}
