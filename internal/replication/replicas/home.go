package replicas

import (
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
)

// A disk is the [partition.Home] of the partitions that lie on it.

// Dirty has a partition synced.
func (d *disk) Dirty(p *partition.Partition) { d.flusher.add(p) }

// Grown notes that a partition has something above its mark.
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

// Failed hears of a partition that went offline. If it is the only one, others may lead
// in its place.
func (d *disk) Failed(_ *partition.Partition, err error) {
	if d.judge(err); d.hasFailed() == nil {
		d.owner.haveNews()
	}
}

// InSync hears of a leader that has an in-sync set to ask for.
func (d *disk) InSync(p *partition.Partition) { d.owner.wishes.hear(p) }
