package replicas

import (
	"maps"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// checkpoints maintains a disk's two Kafka checkpoint files: high watermarks and log start offsets.
type checkpoints struct {
	disk    *disk
	writing lockorder.Mutex[lockorder.Checkpoints] // Held while a file is written; guards the cached contents.
	// committed is nil until all partitions have been scanned. unwritten means that the file is out of date.
	committed datadir.Offsets
	unwritten bool
	// loaded is the file's content at startup. It is used while committed is nil.
	loaded datadir.Offsets
	starts datadir.Offsets
	mu     struct {
		lockorder.Mutex[lockorder.Uncertain]
		// uncertain are the partitions whose checkpointed high watermark may be stale, in addition to those that
		// have grown.
		uncertain map[model.Partition]struct{}
	}
}

func (c *checkpoints) init(d *disk) { c.disk, c.mu.uncertain = d, map[model.Partition]struct{}{} }

// fresh prepares a partition that is created now. The high watermark of a deleted one with the same name must
// be gone from the file, or a start after a crash would apply it to the new log.
func (c *checkpoints) fresh(p model.Partition) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	file := c.committed
	if file == nil {
		file = c.loaded
	}
	if _, listed := file[p]; !listed && !c.unwritten {
		return nil
	}
	// Dropping all deleted partitions at once keeps a re-created topic at one write.
	maps.DeleteFunc(file, func(q model.Partition, _ model.Offset) bool { return q == p || !c.disk.owner.has(q) })
	err := c.disk.dir.WriteCheckpoint(datadir.HighWatermarkFile, file)
	c.unwritten = err != nil
	return err
}

// forget makes the next high watermark checkpoint scan all partitions.
func (c *checkpoints) forget() {
	c.writing.Lock()
	c.committed = nil
	c.writing.Unlock()
}

// isUncertain flags a partition that was added, was removed or got a new recovery point.
func (c *checkpoints) isUncertain(p model.Partition) {
	c.mu.Lock()
	c.mu.uncertain[p] = struct{}{}
	c.mu.Unlock()
}

// writeCommitted writes the high watermark checkpoint. It examines only partitions that may have changed, which
// with 100,000 partitions is rarely all.
func (c *checkpoints) writeCommitted() error {
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.committed == nil {
		c.committed, c.unwritten = datadir.Offsets{}, true
		c.disk.each(func(x *replica) { c.isUncertain(x.ID) })
	}
	c.mu.Lock()
	look := c.mu.uncertain
	c.mu.uncertain = map[model.Partition]struct{}{}
	c.mu.Unlock()
	for _, p := range c.disk.marks.grown() {
		look[p.ID] = struct{}{}
	}
	for p := range look {
		before, known := c.committed[p]
		now, here := c.committedOf(p)
		switch {
		case here && (!known || now != before):
			c.committed[p], c.unwritten = now, true
		case !here && known:
			delete(c.committed, p)
			c.unwritten = true
		}
	}
	if !c.unwritten {
		return nil
	}
	err := c.disk.dir.WriteCheckpoint(datadir.HighWatermarkFile, c.committed)
	c.unwritten = err != nil
	return err
}

// committedOf returns a partition's high watermark if it is on this disk. A partition with uncommitted records is
// flagged for the next checkpoint.
func (c *checkpoints) committedOf(p model.Partition) (model.Offset, bool) {
	x := c.disk.owner.entry(p)
	if x == nil || x.err != nil || x.disk != c.disk {
		return 0, false
	}
	s, _ := x.State(model.NoEpoch)
	if s.Committed < s.End {
		c.isUncertain(p)
	}
	return s.Committed, true
}

// writeStarts writes the log start offset checkpoint if it has changed.
func (c *checkpoints) writeStarts() error {
	starts := datadir.Offsets{}
	c.disk.each(func(x *replica) {
		if start := x.Log().Start(); start > 0 {
			starts[x.ID] = start
		}
	})
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.starts != nil && maps.Equal(c.starts, starts) {
		return nil
	}
	if err := c.disk.dir.WriteCheckpoint(datadir.LogStartFile, starts); err != nil {
		return err
	}
	c.starts = starts
	return nil
}
