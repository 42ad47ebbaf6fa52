package checkpoints

import (
	"maps"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// resetHighWatermark removes from the file the high watermark of any
// deleted partition with the same name. Otherwise, startup after a crash would apply that high watermark to the new
// log.
func (c *Files) resetHighWatermark(p model.Partition) error {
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
	maps.DeleteFunc(file, func(q model.Partition, _ model.Offset) bool { return q == p || !c.host.IsOnNode(q) })
	err := c.dir.WriteCheckpoint(datadir.HighWatermarkFile, file)
	c.unwritten = err != nil
	return err
}

// Invalidate makes the next high watermark checkpoint scan all partitions.
func (c *Files) Invalidate() {
	c.writing.Lock()
	c.highWatermarks = nil
	c.writing.Unlock()
}

// MarkStale makes the next high watermark checkpoint examine a partition, because it was added, was removed or got a new
// recovery point.
func (c *Files) MarkStale(p model.Partition) { c.stale.Set(p, true) }

// WriteHighWatermarks writes the high watermark checkpoint. It examines only the partitions that may have changed,
// because a broker with 100,000 partitions rarely writes to all of them.
func (c *Files) WriteHighWatermarks() error {
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.highWatermarks == nil {
		c.highWatermarks, c.unwritten = datadir.Offsets{}, true
		c.host.Each(func(x *partition.Partition) { c.MarkStale(x.ID) })
	}
	for _, p := range c.host.Grown() {
		c.MarkStale(p.(*partition.Partition).ID)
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
	err := c.dir.WriteCheckpoint(datadir.HighWatermarkFile, c.highWatermarks)
	c.unwritten = err != nil
	return err
}

// highWatermarkOf returns a partition's high watermark if it is on this disk. A partition with uncommitted records is
// flagged for the next checkpoint.
func (c *Files) highWatermarkOf(p model.Partition) (model.Offset, bool) {
	x := c.host.Online(p)
	if x == nil {
		return 0, false
	}
	s, _ := x.State(model.NoEpoch)
	if s.HighWatermark < s.End {
		c.MarkStale(p)
	}
	return s.HighWatermark, true
}

// WriteLogStarts writes the log start offset checkpoint if it has changed.
func (c *Files) WriteLogStarts() error {
	starts := datadir.Offsets{}
	c.host.Each(func(x *partition.Partition) {
		if start := x.Log().Start(); start > 0 {
			starts[x.ID] = start
		}
	})
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.logStarts != nil && maps.Equal(c.logStarts, starts) {
		return nil
	}
	if err := c.dir.WriteCheckpoint(datadir.LogStartFile, starts); err != nil {
		return err
	}
	c.logStarts = starts
	return nil
}
