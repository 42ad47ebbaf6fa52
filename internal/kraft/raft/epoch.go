package raft

import (
	"math"

	"github.com/barnabas-log/barnabas/model"
)

const (
	// LastEpoch has no successor, so no election can follow it. A replica never enters it.
	LastEpoch model.Epoch = math.MaxInt32

	// reservedEpochs is where the upper half of the epochs begins. A request may name any epoch below it, because a
	// replica that was down has missed elections. From there on a request advances the epoch by one at most, so that a
	// single request cannot use up the rest. A replica that lags further learns the epoch from responses.
	reservedEpochs model.Epoch = 1 << 30
)

// acceptsEpoch reports whether a request may move this replica to an epoch that is not below its own.
func (m *Machine) acceptsEpoch(epoch model.Epoch) bool {
	return epoch <= reservedEpochs || epoch < LastEpoch && epoch-1 <= m.state.Epoch
}

// OutOfEpochs reports whether this replica can no longer start an election.
func (m *Machine) OutOfEpochs() bool { return m.state.Epoch >= LastEpoch-1 }
