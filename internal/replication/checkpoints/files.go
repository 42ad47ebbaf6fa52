// Package checkpoints maintains a log directory's files in Kafka's checkpoint format: the high watermarks, the log start
// offsets, the cleaner's offsets and the applied metadata offset.
//
// Its tests are in internal/replication/replicas.
package checkpoints

import (
	"errors"
	"log/slog"
	"maps"

	"github.com/barnabas-log/barnabas/internal/lib/locked"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/storage/disk"
	"github.com/barnabas-log/barnabas/model"
)

// Host is what the files need to know about a directory's replicas.
type Host interface {
	// IsOnNode reports whether any directory has a replica of the partition, open or not.
	IsOnNode(model.Partition) bool
	// Holds reports whether this directory has a replica, which may be offline or becoming stray.
	Holds(model.Partition) bool
	// IsCurrent reports whether a replica has been neither removed nor moved away.
	IsCurrent(*partition.Partition) bool
	// Online returns this directory's replica, or nil if it has none that works.
	Online(model.Partition) *partition.Partition
	Each(func(*partition.Partition))
	Grown() []disk.Partition
}

// Files are the checkpoints of one directory's logs.
type Files struct {
	dir     *datadir.Dir
	host    Host
	cleaner cleanerCheckpoint

	writing lockorder.Mutex[lockorder.Checkpoints] // Held while a file is written; guards the cached contents.
	// highWatermarks is nil until all partitions have been scanned. unwritten means that the file is out of date.
	highWatermarks datadir.Offsets
	unwritten      bool
	// loaded is the content of the high watermark file at startup. It is used while highWatermarks is nil.
	loaded    datadir.Offsets
	logStarts datadir.Offsets
	// stale are the partitions whose checkpointed high watermark may be out of date. Partitions that have grown are
	// rechecked too, without being listed here.
	stale locked.Map[lockorder.StaleWatermarks, model.Partition, bool]
}

// Load returns a directory's checkpoints. highWatermarks are those that startup has read.
func Load(dir *datadir.Dir, host Host, highWatermarks datadir.Offsets, log *slog.Logger) *Files {
	c := &Files{dir: dir, host: host, loaded: maps.Clone(highWatermarks)}
	c.loadCleanerCheckpoint(log)
	return c
}

// PrepareNew must be called before a partition is created. It removes the entries of an earlier one with the same name.
func (c *Files) PrepareNew(p model.Partition) error {
	if err := c.resetCleanedOffset(p); err != nil {
		return err
	}
	return c.resetHighWatermark(p)
}

// Restore replaces a partition's entries with those of a stray log. It is only for startup.
func (c *Files) Restore(p model.Partition, stored datadir.StrayCheckpoint) {
	c.loaded[p] = stored.HighWatermark
	delete(c.cleaner.atStart, p)
	delete(c.cleaner.offsets, p)
	if to := stored.Log.CleanedTo; to > 0 {
		c.cleaner.atStart[p], c.cleaner.offsets[p] = to, to
	}
}

// WriteRestored stores the changes of Restore, and keeps the entries of the logs that are not open yet.
func (c *Files) WriteRestored() error {
	return errors.Join(c.dir.WriteCheckpoint(datadir.HighWatermarkFile, c.loaded), c.dir.WriteCheckpoint(datadir.CleanerFile, c.cleaner.offsets))
}
