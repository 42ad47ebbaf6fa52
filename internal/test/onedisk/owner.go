package onedisk

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/disk"
	"github.com/barnabas-log/barnabas/model"
)

// owner implements [partition.Disk] and [disk.Owner] for a disk that never counts as full, and as failed only if the test says so.
type owner struct{ dir *Dir }

func (o owner) NeedsSync(p *partition.Partition) { o.dir.Disk.Queue(p) }
func (o owner) LogGrew(p *partition.Partition)   { o.dir.RecoveryPoints.MarkGrown(p) }

func (o owner) BeginSync(p disk.Partition) (disk.Sync, bool) {
	s, err := p.(*partition.Partition).BeginSyncOn(o)
	return s, err == nil
}

func (o owner) BeginRecoveryPoint(p disk.Partition) (*commitlog.PendingRecoveryPoint, error) {
	return p.(*partition.Partition).BeginRecoveryPointOn(o)
}

func (o owner) Describe(of disk.Partition) (disk.Description, bool) {
	p := of.(*partition.Partition)
	c := p.Config()
	return disk.Description{ID: p.ID, TopicID: idOf(p.ID.Topic), State: o.dir.states[p], SyncedOnAppend: c.FsyncAcks, Compacted: c.Compact}, true
}

func (o owner) Lookup(id model.Partition) disk.Partition {
	for _, p := range o.dir.Partitions {
		if p.ID == id {
			return p
		}
	}
	return nil
}

func (o owner) Failure() error { return o.dir.Failed }

func (o owner) CheckError(err error) {
	if err != nil && o.dir.Checked != nil {
		o.dir.Checked(err)
	}
}

func (owner) Full() bool                                       { return false }
func (owner) OutOfSpace()                                      {}
func (owner) Synced(time.Duration, int64, int)                 {}
func (owner) BeginAppend(*config.Topic, int, bool)             {}
func (owner) EndAppend(int)                                    {}
func (owner) LogStartMoved(*partition.Partition)               {}
func (owner) PartitionFailed(*partition.Partition, error)      {}
func (owner) LeaderInDoubt(*partition.Partition, model.NodeID) {}
func (owner) ISRChangeReady(*partition.Partition)              {}
