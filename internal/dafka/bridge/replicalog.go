package bridge

import (
	"github.com/barnabas-log/barnabas/internal/dafka/bridgestate"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/model"
)

// replicaLog is the [bridgestate.Log] of a partition that has a replica.
type replicaLog struct{ *meshPartition }

// partOf returns the partition that a state belongs to.
func partOf(state *bridgestate.Partition) *meshPartition { return state.Log.(replicaLog).meshPartition }

// Bounds implements [bridgestate.Log].
func (l replicaLog) Bounds() (start, end uint64) {
	log := l.replica.Log()
	return uint64(log.Start()), uint64(log.End())
}

// Committed implements [bridgestate.Log].
func (l replicaLog) Committed() (uint64, bool) {
	s, err := l.replica.State(l.epoch)
	return uint64(s.Readable(l.isolation())), err == nil
}

// EpochAt implements [bridgestate.Log].
func (l replicaLog) EpochAt(sequence uint64) (rfc46.Epoch, error) { return l.findEpoch(sequence) }

// Next implements [bridgestate.Log].
func (l replicaLog) Next(sequence uint64) uint64 {
	b, _ := l.batchFrom(model.Offset(sequence)) // A fetch of the record reports the damage.
	if b == nil {
		return sequence
	}
	return max(sequence, uint64(b.BaseOffset()))
}
