package replicas

import (
	"maps"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// cleanerCheckpoint is a disk's cleaner-offset-checkpoint: how far each log is compacted. The lock is held while the file is
// written.
type cleanerCheckpoint struct {
	lockorder.Mutex[lockorder.CleanerCheckpoint]
	offsets datadir.Offsets
	// stale are removed partitions that are still in the file.
	stale map[model.Partition]struct{}
	// atStart is what the file held when the node started. It is read without the lock.
	atStart datadir.Offsets
}

// loadCleanerCheckpoint reads the checkpoint. If it is unreadable, logs are compacted from their start.
func (d *logDir) loadCleanerCheckpoint() {
	d.cleanerCheckpoint.stale = map[model.Partition]struct{}{}
	var err error
	if d.cleanerCheckpoint.offsets, err = d.dir.Checkpoint(datadir.CleanerFile); err != nil {
		d.owner.opts.Log.Warn("cannot read the cleaner checkpoint, compacting logs from their start", "err", err)
		d.cleanerCheckpoint.offsets = datadir.Offsets{}
	}
	d.cleanerCheckpoint.atStart = maps.Clone(d.cleanerCheckpoint.offsets)
}

// setCleanedOffset stores where a compaction pass ended, unless the partition has been removed.
func (d *logDir) setCleanedOffset(p *partition.Partition, o model.Offset) error {
	d.cleanerCheckpoint.Lock()
	defer d.cleanerCheckpoint.Unlock()
	if d.replicaOf(p) == nil || d.cleanerCheckpoint.offsets[p.ID] == o {
		return nil
	}
	next := maps.Clone(d.cleanerCheckpoint.offsets)
	next[p.ID] = o
	return d.writeCleanerCheckpoint(next)
}

// removeCleanedOffset drops a removed partition. The file is updated at the next write, or when a partition with the same
// name is created.
func (d *logDir) removeCleanedOffset(p model.Partition) {
	d.cleanerCheckpoint.Lock()
	defer d.cleanerCheckpoint.Unlock()
	if _, ok := d.cleanerCheckpoint.offsets[p]; ok {
		delete(d.cleanerCheckpoint.offsets, p)
		d.cleanerCheckpoint.stale[p] = struct{}{}
	}
}

// resetCleanedOffset prepares for a new partition by removing any entry left by an earlier one with the same name.
func (d *logDir) resetCleanedOffset(p model.Partition) error {
	d.removeCleanedOffset(p)
	d.cleanerCheckpoint.Lock()
	defer d.cleanerCheckpoint.Unlock()
	if _, left := d.cleanerCheckpoint.stale[p]; !left {
		return nil
	}
	return d.writeCleanerCheckpoint(d.cleanerCheckpoint.offsets)
}

// writeCleanerCheckpoint replaces the file, omitting removed partitions. The caller holds the lock.
func (d *logDir) writeCleanerCheckpoint(next datadir.Offsets) error {
	maps.DeleteFunc(next, func(p model.Partition, _ model.Offset) bool {
		x := d.owner.lookup(p)
		return (x == nil || x.disk != d) && d.releases.byName.Get(p) == nil // A stray log takes its entry with it.
	})
	if err := d.dir.WriteCheckpoint(datadir.CleanerFile, next); err != nil {
		return err
	}
	d.cleanerCheckpoint.offsets = next
	clear(d.cleanerCheckpoint.stale)
	return nil
}

// cleanedOffset is where the last pass over a log ended, or model.NoOffset.
func (d *logDir) cleanedOffset(p model.Partition) model.Offset {
	d.cleanerCheckpoint.Lock()
	defer d.cleanerCheckpoint.Unlock()
	if o, ok := d.cleanerCheckpoint.offsets[p]; ok {
		return o
	}
	return model.NoOffset
}

// CleanedEnd returns the offset up to which this node has compacted a partition, or 0.
func (r *Replicas) CleanedEnd(p model.Partition) model.Offset {
	if x := r.lookupOpen(p); x != nil && x.disk != nil {
		return max(0, x.disk.cleanedOffset(p))
	}
	return 0
}
