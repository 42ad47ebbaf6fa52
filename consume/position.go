package consume

import (
	"errors"
	"fmt"
	"maps"

	"github.com/barnabas-log/barnabas/model"
)

// errSubscribed says that Assign makes no sense.
var errSubscribed = errors.New("consume: topics are subscribed to: what is read is not for Assign to say")

// Assign reads these partitions from now on, and no others. It is for consumers whose Options
// name neither Topics nor a Pattern. Those that are read already go on where they are; others
// begin where the Group has come, if there is one, else at [Options.Start].
func (c *Consumer) Assign(partitions ...model.Partition) error {
	if c.subscribes() {
		return errSubscribed
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	wanted := setOf(partitions)
	for _, p := range c.sorted() {
		if !wanted[p.Partition] {
			c.drop(p)
		}
	}
	for _, at := range partitions {
		if c.mu.partitions[at] == nil {
			c.add(newPartition(at, model.TopicID{}, c.opts.Start))
		}
	}
	return nil
}

// Assignment are the partitions that are read, in their order.
func (c *Consumer) Assignment() []model.Partition {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []model.Partition
	for _, p := range c.sorted() {
		out = append(out, p.Partition)
	}
	return out
}

// with calls f for each of these partitions, all if there are none. The first that is not read is
// an ErrNotAssigned, and then f is not called.
func (c *Consumer) with(partitions []model.Partition, f func(*partition)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var list []*partition
	if len(partitions) == 0 {
		list = c.sorted()
	}
	for _, at := range partitions {
		p := c.mu.partitions[at]
		if p == nil {
			return fmt.Errorf("%w: %s", ErrNotAssigned, at)
		}
		list = append(list, p)
	}
	for _, p := range list {
		f(p)
	}
	wake(c.look)
	c.fetch()
	return nil
}

// Seek has the next record of a partition be the one at that offset.
func (c *Consumer) Seek(at model.Partition, offset model.Offset) error {
	if offset < 0 {
		return fmt.Errorf("consume: there is no offset %d; SeekTo knows the first and the last", offset)
	}
	return c.with([]model.Partition{at}, func(p *partition) {
		p.seek(offset, model.NoEpoch)
		p.kept = model.NoOffset // What is committed next may be less.
	})
}

// SeekTo goes on at [Earliest], [Latest] or [Since], in these partitions, or all.
func (c *Consumer) SeekTo(start Start, partitions ...model.Partition) error {
	if start < Latest {
		return fmt.Errorf("consume: there is no place %d", start)
	}
	return c.with(partitions, func(p *partition) {
		p.aim(start)
		p.kept = model.NoOffset // What is committed next may be less.
	})
}

// Pause has Poll give no records of these partitions, or of all, until Resume.
func (c *Consumer) Pause(partitions ...model.Partition) error {
	return c.with(partitions, func(p *partition) {
		p.paused = true
		p.rewind()
	})
}

// Resume ends Pause.
func (c *Consumer) Resume(partitions ...model.Partition) error {
	return c.with(partitions, func(p *partition) { p.paused = false })
}

// StopAt has the consumer read up to these offsets, which come from admin.Client, and nothing
// behind them, nor of other partitions. When all are reached, Poll returns io.EOF; to a member of a
// group when those are that it has. It is to be called before the first Poll.
func (c *Consumer) StopAt(ends map[model.Partition]model.Offset) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.ends = maps.Clone(ends)
	for _, p := range c.mu.partitions {
		p.stop = c.endOf(p.Partition)
	}
	c.fetch()
}

// endOf is where a partition is not read any further, NoOffset if there is no such place.
func (c *Consumer) endOf(at model.Partition) model.Offset {
	if c.mu.ends == nil {
		return model.NoOffset
	}
	return c.mu.ends[at]
}

// finished reports that all ends are reached.
func (c *Consumer) finished() bool {
	if c.isMember() {
		for _, p := range c.mu.partitions {
			if !p.ended() {
				return false
			}
		}
		return c.mu.ends != nil && len(c.mu.partitions) > 0
	}
	for at := range c.mu.ends {
		if p := c.mu.partitions[at]; p == nil || !p.ended() {
			return false
		}
	}
	return c.mu.ends != nil
}

// Position is the offset behind the last record that Poll gave of the partition. It is not ok
// while it is still looked for, or the partition is not read.
func (c *Consumer) Position(partition model.Partition) (at model.Offset, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.mu.partitions[partition]; p != nil {
		return p.position, p.position != model.NoOffset
	}
	return model.NoOffset, false
}

// Lag is how many offsets there are behind the position, as the last answer had it. It is not ok
// before the first one.
func (c *Consumer) Lag(partition model.Partition) (n int64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.mu.partitions[partition]
	if p == nil || p.position == model.NoOffset || p.high == model.NoOffset {
		return 0, false
	}
	return int64(max(0, p.end(c.opts.Isolation)-p.position)), true
}

// Positions are the offsets behind the last records that Poll gave, by partition: what a producer
// commits in a transaction together with what came of those records.
func (c *Consumer) Positions() map[model.Partition]model.Offset {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := map[model.Partition]model.Offset{}
	for at, p := range c.mu.partitions {
		if p.position != model.NoOffset {
			out[at] = p.position
		}
	}
	return out
}

// Membership is how the group knows this member, so that a transaction of one that has lost its
// partitions is refused (KIP-447). It is not ok while the group does not know it, and then by what
// it knew it last: the group refuses that.
func (c *Consumer) Membership() (id string, epoch int32, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.member == nil {
		return "", -1, false
	}
	if id, epoch, ok = c.mu.member.Identity(); !ok && c.mu.identity.id != "" {
		return c.mu.identity.id, c.mu.identity.epoch, false
	}
	return id, epoch, ok
}
