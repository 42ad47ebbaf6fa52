package quorum

import (
	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/model"
)

// isExhausted reports whether no election can follow an epoch. A negative epoch has overflowed.
func isExhausted(epoch model.Epoch) bool { return epoch >= raft.LastEpoch-1 || epoch < model.NoEpoch }

const exhaustedAdvice = "stop all nodes, run `barnabas cluster recover --lost` with an unused node id on the last active controller, " +
	"and `barnabas cluster recover --join` on the others"

// recoveredEpoch returns the first epoch of a recovered cluster. If the epochs are nearly exhausted, they start
// over, which is safe because the cluster gets a new cluster ID.
func recoveredEpoch(last model.Epoch) (epoch model.Epoch, startsOver bool) {
	if last >= raft.LastEpoch-2*recoveryGap {
		return recoveryGap, true
	}
	return last + recoveryGap, false
}
