package quorum

import (
	"fmt"

	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/model"
)

// usableState returns the stored quorum state, replacing its epoch if that is too high for another election. Earlier
// releases stored any epoch that a Vote request named. If the log has no record with such an epoch, nothing depends
// on it. The node then continues recoveryGap epochs after its last record, far enough that it cannot have voted in
// that epoch before.
func (q *Quorum) usableState(stored raft.PersistentState, s snapshot) (raft.PersistentState, error) {
	if !isExhausted(stored.Epoch) {
		return stored, nil
	}
	last, err := q.log.LastEpoch()
	if err != nil {
		return stored, err
	}
	if last = max(last, s.Epoch); last >= raft.LastEpoch-2*recoveryGap {
		return stored, fmt.Errorf("%s: the metadata log has reached epoch %d and no further controller can be elected: %s", q.dir, last, exhaustedAdvice)
	}
	q.opts.Log.Warn("discarding the stored metadata quorum epoch, after which no controller could be elected",
		"stored", stored.Epoch, "epoch", last+recoveryGap)
	return raft.PersistentState{Epoch: last + recoveryGap, Leader: model.NoNode, Voted: raft.NoReplica()}, nil
}
