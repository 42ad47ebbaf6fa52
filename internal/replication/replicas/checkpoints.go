package replicas

import (
	"maps"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// checkpoints are what Kafka's two files of a disk say: how far each partition is
// committed, and where it starts.
type checkpoints struct {
	disk    *disk
	writing lockorder.Mutex[lockorder.Checkpoints] // Held while one is written, and guards what they say.
	// committed is nil until all partitions were looked at; unwritten says that the
	// file has something else.
	committed datadir.Offsets
	unwritten bool
	// loaded is what the file said at start, as long as committed is nil.
	loaded datadir.Offsets
	starts datadir.Offsets
	mu     struct {
		lockorder.Mutex[lockorder.Uncertain]
		// uncertain are partitions of which the checkpoint of what is committed may say
		// something else, besides those that have grown.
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

// forget has the next checkpoint of what is committed look at all partitions.
func (c *checkpoints) forget() {
	c.writing.Lock()
	c.committed = nil
	c.writing.Unlock()
}

// isUncertain notes a partition that has come, gone or been marked.
func (c *checkpoints) isUncertain(p model.Partition) {
	c.mu.Lock()
	c.mu.uncertain[p] = struct{}{}
	c.mu.Unlock()
}

// writeCommitted writes Kafka's checkpoint of what is committed. It looks at
// the partitions that may have changed: of 100,000 seldom all do.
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

// committedOf is how far a partition is committed, if it is here. What is not
// committed yet is looked at again.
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

// writeStarts writes Kafka's checkpoint of where logs start, if that has
// changed.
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
