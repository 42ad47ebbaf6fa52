package replicas

import (
	"maps"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// cleaned is a disk's cleaner-offset-checkpoint: how far each log is compacted. The lock is held while the file is
// written.
type cleaned struct {
	lockorder.Mutex[lockorder.Cleaned]
	offsets datadir.Offsets
	// stale are removed partitions that are still in the file.
	stale map[model.Partition]struct{}
	// atStart is what the file held when the node started. It is read without the lock.
	atStart datadir.Offsets
}

// loadCleaned reads the checkpoint. If it is unreadable, logs are compacted from their start.
func (d *disk) loadCleaned() {
	d.cleaned.stale = map[model.Partition]struct{}{}
	var err error
	if d.cleaned.offsets, err = d.dir.Checkpoint(datadir.CleanerFile); err != nil {
		d.owner.opts.Log.Warn("cannot read the cleaner checkpoint, compacting logs from their start", "err", err)
		d.cleaned.offsets = datadir.Offsets{}
	}
	d.cleaned.atStart = maps.Clone(d.cleaned.offsets)
}

// setCleaned stores where a compaction pass ended, unless the partition has been removed.
func (d *disk) setCleaned(p *partition.Partition, o model.Offset) error {
	d.cleaned.Lock()
	defer d.cleaned.Unlock()
	if d.replicaOf(p) == nil || d.cleaned.offsets[p.ID] == o {
		return nil
	}
	next := maps.Clone(d.cleaned.offsets)
	next[p.ID] = o
	return d.writeCleaned(next)
}

// forgetCleaned drops a removed partition. The file is updated at the next write, or when a partition with the same
// name is created.
func (d *disk) forgetCleaned(p model.Partition) {
	d.cleaned.Lock()
	defer d.cleaned.Unlock()
	if _, ok := d.cleaned.offsets[p]; ok {
		delete(d.cleaned.offsets, p)
		d.cleaned.stale[p] = struct{}{}
	}
}

// freshCleaned prepares for a new partition by removing any entry left by an earlier one with the same name.
func (d *disk) freshCleaned(p model.Partition) error {
	d.forgetCleaned(p)
	d.cleaned.Lock()
	defer d.cleaned.Unlock()
	if _, left := d.cleaned.stale[p]; !left {
		return nil
	}
	return d.writeCleaned(d.cleaned.offsets)
}

// writeCleaned replaces the file, omitting removed partitions. The caller holds the lock.
func (d *disk) writeCleaned(next datadir.Offsets) error {
	maps.DeleteFunc(next, func(p model.Partition, _ model.Offset) bool {
		x := d.owner.entry(p)
		return x == nil || x.disk != d
	})
	if err := d.dir.WriteCheckpoint(datadir.CleanerFile, next); err != nil {
		return err
	}
	d.cleaned.offsets = next
	clear(d.cleaned.stale)
	return nil
}
