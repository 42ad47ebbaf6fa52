package replicas

import (
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/disk"
	"github.com/barnabas-log/barnabas/model"
)

// logDir implements [partition.Disk] for its partitions, and [disk.Owner] for the work that syncs them.

// NeedsSync queues a partition for the flusher.
func (d *logDir) NeedsSync(p *partition.Partition) { d.io.Queue(p) }

// LogGrew records that a partition has data above its recovery point.
func (d *logDir) LogGrew(p *partition.Partition) {
	d.recoveryPoints.MarkGrown(p)
	d.retention.Schedule(p)
}

// Full implements [partition.Disk].
func (d *logDir) Full() bool { return d.dir.ReserveSpent() }

// OutOfSpace implements [partition.Disk].
func (d *logDir) OutOfSpace() { d.dir.NoteNoSpace() }

// BeginAppend implements [partition.Disk].
func (d *logDir) BeginAppend(cfg *config.Topic, bytes int, awaited bool) {
	if awaited && !cfg.FsyncAcks { // Appends with durability=fsync reach the scheduler through the flusher.
		d.device.NoteUnsynced()
	}
	if cfg.Compact {
		d.compactedBytes.Add(int64(bytes))
	}
	d.giveWayAfterRoll()
	d.trimmer.BeginAppend(cfg, bytes)
	if !awaited && bytes > 0 {
		d.incoming.pauseIfFull()
	}
}

// EndAppend implements [partition.Disk].
func (d *logDir) EndAppend(bytes int) { d.trimmer.EndAppend(bytes) }

// PartitionFailed handles a partition that went offline. If the disk itself is healthy, it notifies the controller so that
// another replica can lead.
func (d *logDir) PartitionFailed(p *partition.Partition, err error) {
	if d.checkDiskError(err); d.failure() == nil {
		d.markBroken(p.ID, err)
		d.owner.wakeDirReporter()
	}
}

// LeaderInDoubt implements [partition.Disk].
func (d *logDir) LeaderInDoubt(p *partition.Partition, follower model.NodeID) {
	d.owner.opts.Log.Warn("another replica has records that this leader may have lost in a crash, asking for another election",
		"topic", p.ID.Topic, "partition", p.ID.Index, "node", follower)
	d.owner.requestLogReport()
}

// ISRChangeReady queues a leader's ISR change.
func (d *logDir) ISRChangeReady(p *partition.Partition) { d.owner.isrChanges.Notify(p) }

// BeginSync implements [disk.Owner].
func (d *logDir) BeginSync(of disk.Partition) (disk.Sync, bool) {
	p := of.(*partition.Partition)
	s, err := p.BeginSyncOn(d)
	if err != nil && !errors.Is(err, commitlog.ErrClosed) && !errors.Is(err, partition.ErrMoved) { // Those mean deleted, or on another disk.
		p.Fail(err)
	}
	return s, err == nil
}

// BeginRecoveryPoint implements [disk.Owner].
func (d *logDir) BeginRecoveryPoint(of disk.Partition) (*commitlog.PendingRecoveryPoint, error) {
	p := of.(*partition.Partition)
	d.retention.Schedule(p)             // The last retention check may have run before the last append.
	defer d.checkpoints.MarkStale(p.ID) // The high watermark checkpoint examines the grown partitions, and this one leaves that set.
	point, err := p.BeginRecoveryPointOn(d)
	if errors.Is(err, partition.ErrMoved) {
		err = commitlog.ErrClosed
	}
	return point, err
}

// Describe implements [disk.Owner].
func (d *logDir) Describe(p disk.Partition) (disk.Description, bool) {
	x := d.replicaOf(p.(*partition.Partition))
	if x == nil {
		return disk.Description{}, false
	}
	return disk.Description{ID: x.ID, TopicID: x.id, State: &x.ioState, SyncedOnAppend: x.Config().FsyncAcks, Compacted: x.Config().Compact}, true
}

// Lookup implements [disk.Owner].
func (d *logDir) Lookup(p model.Partition) disk.Partition {
	if x := d.owner.lookupOpen(p); x != nil && x.disk == d && x.err == nil {
		return x.Partition
	}
	return nil
}

// Synced implements [disk.Owner].
func (d *logDir) Synced(took time.Duration, newBytes int64, partitions int) {
	d.owner.stats.recordFlush(took, newBytes, partitions)
	if d.io.IsRoundDue() {
		d.WakeMaintenance()
	}
}

// CheckError implements [disk.Owner].
func (d *logDir) CheckError(err error) { d.checkDiskError(err) }

// Failure implements [disk.Owner].
func (d *logDir) Failure() error { return d.failure() }
