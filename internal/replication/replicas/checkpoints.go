package replicas

import (
	"maps"

	"github.com/barnabas-log/barnabas/internal/lib/locked"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// checkpoints maintains a disk's two Kafka checkpoint files: high watermarks and log start offsets.
type checkpoints struct {
	disk    *logDir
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

// prepareNew must be called before a partition is created. It removes from the file the high watermark of any
// deleted partition with the same name. Otherwise, startup after a crash would apply that high watermark to the new
// log.
func (c *checkpoints) prepareNew(p model.Partition) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	file := c.highWatermarks
	if file == nil {
		file = c.loaded
	}
	if _, listed := file[p]; !listed && !c.unwritten {
		return nil
	}
	// Remove every deleted partition now, so that re-creating a topic rewrites the file once rather than once per
	// partition.
	maps.DeleteFunc(file, func(q model.Partition, _ model.Offset) bool { return q == p || !c.disk.owner.has(q) })
	err := c.disk.dir.WriteCheckpoint(datadir.HighWatermarkFile, file)
	c.unwritten = err != nil
	return err
}

// invalidate makes the next high watermark checkpoint scan all partitions.
func (c *checkpoints) invalidate() {
	c.writing.Lock()
	c.highWatermarks = nil
	c.writing.Unlock()
}

// markStale makes the next high watermark checkpoint examine a partition, because it was added, was removed or got a new
// recovery point.
func (c *checkpoints) markStale(p model.Partition) { c.stale.Set(p, true) }

// writeHighWatermarks writes the high watermark checkpoint. It examines only the partitions that may have changed,
// because a broker with 100,000 partitions rarely writes to all of them.
func (c *checkpoints) writeHighWatermarks() error {
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.highWatermarks == nil {
		c.highWatermarks, c.unwritten = datadir.Offsets{}, true
		c.disk.each(func(x *replica) { c.markStale(x.ID) })
	}
	for _, p := range c.disk.recoveryPoints.Grown() {
		c.markStale(p.(*partition.Partition).ID)
	}
	for p := range c.stale.Take() {
		before, known := c.highWatermarks[p]
		now, here := c.highWatermarkOf(p)
		switch {
		case here && (!known || now != before):
			c.highWatermarks[p], c.unwritten = now, true
		case !here && known:
			delete(c.highWatermarks, p)
			c.unwritten = true
		}
	}
	if !c.unwritten {
		return nil
	}
	err := c.disk.dir.WriteCheckpoint(datadir.HighWatermarkFile, c.highWatermarks)
	c.unwritten = err != nil
	return err
}

// highWatermarkOf returns a partition's high watermark if it is on this disk. A partition with uncommitted records is
// flagged for the next checkpoint.
func (c *checkpoints) highWatermarkOf(p model.Partition) (model.Offset, bool) {
	x := c.disk.owner.lookup(p)
	if x == nil || x.err != nil || x.disk != c.disk {
		return 0, false
	}
	s, _ := x.State(model.NoEpoch)
	if s.HighWatermark < s.End {
		c.markStale(p)
	}
	return s.HighWatermark, true
}

// writeLogStarts writes the log start offset checkpoint if it has changed.
func (c *checkpoints) writeLogStarts() error {
	starts := datadir.Offsets{}
	c.disk.each(func(x *replica) {
		if start := x.Log().Start(); start > 0 {
			starts[x.ID] = start
		}
	})
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.logStarts != nil && maps.Equal(c.logStarts, starts) {
		return nil
	}
	if err := c.disk.dir.WriteCheckpoint(datadir.LogStartFile, starts); err != nil {
		return err
	}
	c.logStarts = starts
	return nil
}
