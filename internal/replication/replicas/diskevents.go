package replicas

import (
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
)

// disk implements [partition.Disk] for its partitions.

// NeedsSync queues a partition for the flusher.
func (d *disk) NeedsSync(p *partition.Partition) { d.flusher.add(p) }

// LogGrew records that a partition has data above its recovery point.
func (d *disk) LogGrew(p *partition.Partition) {
	d.recoveryPoints.markGrown(p)
	d.retention.schedule(p)
}

// Full implements [partition.Disk].
func (d *disk) Full() bool { return d.dir.ReserveSpent() }

// OutOfSpace implements [partition.Disk].
func (d *disk) OutOfSpace() { d.dir.NoteNoSpace() }

// BeginAppend implements [partition.Disk].
func (d *disk) BeginAppend(cfg *config.Topic, bytes int, awaited bool) {
	if awaited && !cfg.FsyncAcks { // Appends with durability=fsync reach the scheduler through the flusher.
		d.device.NoteUnsynced()
	}
	if cfg.Compact {
		d.compactedBytes.Add(int64(bytes))
	}
	d.trimmer.beginAppend(cfg, bytes)
	if !awaited && bytes > 0 {
		d.incoming.pauseIfFull()
	}
}

// EndAppend implements [partition.Disk].
func (d *disk) EndAppend(bytes int) { d.trimmer.endAppend(bytes) }

// PartitionFailed handles a partition that went offline. If the disk itself is healthy, it notifies the controller so that
// another replica can lead.
func (d *disk) PartitionFailed(p *partition.Partition, err error) {
	if d.checkDiskError(err); d.failure() == nil {
		d.markBroken(p.ID, err)
		d.owner.wakeDirReporter()
	}
}

// LeaderInDoubt implements [partition.Disk].
func (d *disk) LeaderInDoubt(p *partition.Partition, follower model.NodeID) {
	d.owner.opts.Log.Warn("another replica has records that this leader may have lost in a crash, asking for another election",
		"topic", p.ID.Topic, "partition", p.ID.Index, "node", follower)
	d.owner.requestLogReport()
}

// ISRChangeReady queues a leader's ISR change.
func (d *disk) ISRChangeReady(p *partition.Partition) { d.owner.isrChanges.Notify(p) }
