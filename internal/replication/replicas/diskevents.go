package replicas

import (
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
)

// disk implements [partition.Home] for its partitions.

// Dirty queues a partition for the flusher.
func (d *disk) Dirty(p *partition.Partition) { d.flusher.add(p) }

// Grown records that a partition has data above its recovery point.
func (d *disk) Grown(p *partition.Partition) {
	d.marks.grew(p)
	d.retention.touch(p)
}

// Full implements [partition.Home].
func (d *disk) Full() bool { return d.dir.Full() }

// NoSpace implements [partition.Home].
func (d *disk) NoSpace() { d.dir.NoteNoSpace() }

// Space implements [partition.Home].
func (d *disk) Space(cfg *config.Topic, bytes int, awaited bool) {
	if awaited {
		d.awaited.Add(int64(bytes))
	}
	d.trimmer.space(cfg, bytes)
}

// Wrote implements [partition.Home].
func (d *disk) Wrote(bytes int) { d.trimmer.wrote(bytes) }

// Failed handles a partition that went offline. If the disk itself is healthy, it notifies the controller so that
// another replica can lead.
func (d *disk) Failed(_ *partition.Partition, err error) {
	if d.judge(err); d.hasFailed() == nil {
		d.owner.haveNews()
	}
}

// InSync queues a leader's ISR change.
func (d *disk) InSync(p *partition.Partition) { d.owner.wishes.hear(p) }
