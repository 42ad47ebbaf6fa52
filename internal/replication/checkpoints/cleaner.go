package checkpoints

import (
	"log/slog"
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
func (c *Files) loadCleanerCheckpoint(log *slog.Logger) {
	c.cleaner.stale = map[model.Partition]struct{}{}
	var err error
	if c.cleaner.offsets, err = c.dir.Checkpoint(datadir.CleanerFile); err != nil {
		log.Warn("cannot read the cleaner checkpoint, compacting logs from their start", "err", err)
		c.cleaner.offsets = datadir.Offsets{}
	}
	c.cleaner.atStart = maps.Clone(c.cleaner.offsets)
}

// SetCleanedOffset stores where a compaction pass ended, unless the partition has been removed.
func (c *Files) SetCleanedOffset(p *partition.Partition, o model.Offset) error {
	c.cleaner.Lock()
	defer c.cleaner.Unlock()
	if !c.host.IsCurrent(p) || c.cleaner.offsets[p.ID] == o {
		return nil
	}
	next := maps.Clone(c.cleaner.offsets)
	next[p.ID] = o
	return c.writeCleanerCheckpoint(next)
}

// RemoveCleanedOffset drops a removed partition. The file is updated at the next write, or when a partition with the same
// name is created.
func (c *Files) RemoveCleanedOffset(p model.Partition) {
	c.cleaner.Lock()
	defer c.cleaner.Unlock()
	if _, ok := c.cleaner.offsets[p]; ok {
		delete(c.cleaner.offsets, p)
		c.cleaner.stale[p] = struct{}{}
	}
}

// resetCleanedOffset prepares for a new partition by removing any entry left by an earlier one with the same name.
func (c *Files) resetCleanedOffset(p model.Partition) error {
	c.RemoveCleanedOffset(p)
	c.cleaner.Lock()
	defer c.cleaner.Unlock()
	if _, left := c.cleaner.stale[p]; !left {
		return nil
	}
	return c.writeCleanerCheckpoint(c.cleaner.offsets)
}

// writeCleanerCheckpoint replaces the file, omitting removed partitions. The caller holds the lock.
func (c *Files) writeCleanerCheckpoint(next datadir.Offsets) error {
	maps.DeleteFunc(next, func(p model.Partition, _ model.Offset) bool { return !c.host.Holds(p) })
	if err := c.dir.WriteCheckpoint(datadir.CleanerFile, next); err != nil {
		return err
	}
	c.cleaner.offsets = next
	clear(c.cleaner.stale)
	return nil
}

// CleanedOffset is where the last pass over a log ended, or model.NoOffset.
func (c *Files) CleanedOffset(p model.Partition) model.Offset {
	c.cleaner.Lock()
	defer c.cleaner.Unlock()
	if o, ok := c.cleaner.offsets[p]; ok {
		return o
	}
	return model.NoOffset
}

// CleanedAtStart returns how far a log was compacted when the node started, or 0.
func (c *Files) CleanedAtStart(p model.Partition) model.Offset { return c.cleaner.atStart[p] }
