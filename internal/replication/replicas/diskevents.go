package replicas

import (
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	diskio "github.com/barnabas-log/barnabas/internal/storage/disk"
	"github.com/barnabas-log/barnabas/model"
)

// disk implements [partition.Disk] for its partitions, and [diskio.Owner] for the work that syncs them.

// NeedsSync queues a partition for the flusher.
func (d *disk) NeedsSync(p *partition.Partition) { d.io.Queue(p) }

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

// BeginSync implements [diskio.Owner].
func (d *disk) BeginSync(of diskio.Partition) (diskio.Sync, bool) {
	p := of.(*partition.Partition)
	s, err := p.BeginSyncOn(d)
	if err != nil && !errors.Is(err, commitlog.ErrClosed) && !errors.Is(err, partition.ErrMoved) { // Those mean deleted, or on another disk.
		p.Fail(err)
	}
	return s, err == nil
}

// Identify implements [diskio.Owner].
func (d *disk) Identify(p diskio.Partition) (datadir.JournalKey, *diskio.LogState) {
	if x := d.replicaOf(p.(*partition.Partition)); x != nil {
		return datadir.JournalKey{Partition: x.ID, TopicID: x.id}, &x.ioState
	}
	return datadir.JournalKey{}, nil
}

// Synced implements [diskio.Owner].
func (d *disk) Synced(took time.Duration, newBytes int64, partitions int) {
	d.owner.stats.recordFlush(took, newBytes, partitions)
	if d.io.IsRoundDue() {
		d.wakeMaintenance()
	}
}

// CheckError implements [diskio.Owner].
func (d *disk) CheckError(err error) { d.checkDiskError(err) }

// Failure implements [diskio.Owner].
func (d *disk) Failure() error { return d.failure() }

// Grown implements [diskio.Owner].
func (d *disk) Grown() (logs []diskio.GrownLog) {
	now := d.owner.opts.Now()
	d.recoveryPoints.eachGrown(func(x *replica) {
		l := diskio.GrownLog{Partition: x.Partition, Log: x.Log()}
		l.Age, l.SyncedOnAppend = now.Sub(time.Unix(0, x.lastRecoveryPoint.Load())).Abs(), x.Config().FsyncAcks
		l.CleanerWaits = x.Config().Compact && l.Log.ActiveBase() > d.recoveryPoints.written(x.ID).Segment
		logs = append(logs, l)
	})
	return logs
}

// GrownCount implements [diskio.Owner].
func (d *disk) GrownCount() int {
	d.recoveryPoints.mu.Lock()
	defer d.recoveryPoints.mu.Unlock()
	return len(d.recoveryPoints.mu.grown)
}

// TakeRecoveryPoints implements [diskio.Owner].
func (d *disk) TakeRecoveryPoints(logs []diskio.GrownLog, finish diskio.FinishFunc) error {
	var batch []*replica
	for _, l := range logs {
		if x := d.replicaOf(l.Partition.(*partition.Partition)); x != nil && x.Err() == nil {
			batch = append(batch, x)
		}
	}
	return d.recoveryPoints.takeWith(batch, finish)
}

// StoreRecoveryPoints implements [diskio.Owner].
func (d *disk) StoreRecoveryPoints() error {
	// The round may have left logs out, whose appends do not call LogGrew again until they get a recovery point.
	d.recoveryPoints.eachGrown(func(x *replica) { d.retention.schedule(x.Partition) })
	return d.recoveryPoints.write(false)
}
