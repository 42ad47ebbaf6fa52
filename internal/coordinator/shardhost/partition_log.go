package shardhost

import (
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// partitionLog is the log of a coordinator's shard: a partition that this node
// leads.
type partitionLog struct {
	partition *partition.Partition
	now       func() time.Time
}

var (
	_ coordinator.Log      = partitionLog{}
	_ coordinator.Admitter = partitionLog{}
)

// Append implements [coordinator.Log].
func (l partitionLog) Append(epoch model.Epoch, b record.Batch) (model.Offset, error) {
	a, err := l.partition.AppendInEpoch(epoch, b, l.now())
	return a.End, shardError(err)
}

// Acknowledged implements [coordinator.Log].
func (l partitionLog) Acknowledged(end model.Offset, epoch model.Epoch) (bool, error) {
	done, err := l.partition.Acknowledged(end, epoch)
	return done, shardError(err)
}

// AwaitCommitted implements [coordinator.Log].
func (l partitionLog) AwaitCommitted(end model.Offset, epoch model.Epoch, w coordinator.Waker) bool {
	return l.partition.AwaitCommitted(end, epoch, w)
}

// Replay implements [coordinator.Log].
func (l partitionLog) Replay(each func(record.Batch) error) (model.Offset, error) {
	end, err := l.partition.Replay(each)
	return end, shardError(err)
}

// Admit implements [coordinator.Admitter].
func (l partitionLog) Admit(b coordinator.Batch) error {
	if b.Marker == nil {
		return l.partition.CheckCoordinatorBatch(*b.Producer)
	}
	return l.partition.CheckMarker(partition.Marker{
		ProducerID: b.Producer.ID, ProducerEpoch: b.Producer.Epoch, Committed: b.Marker.Committed,
		CoordinatorEpoch: b.Marker.CoordinatorEpoch, TransactionVersion: b.Marker.TransactionVersion,
	})
}

// shardError wraps errors that mean lost leadership in [coordinator.ErrNotCoordinator].
func shardError(err error) error {
	if partition.IsLeadershipLost(err) {
		return fmt.Errorf("%w: %w", coordinator.ErrNotCoordinator, err)
	}
	return err
}
