package raft

import (
	"math"

	"github.com/barnabas-log/barnabas/model"
)

const (
	// LastEpoch has no successor, so no election can follow it. A replica never enters it.
	LastEpoch model.Epoch = math.MaxInt32

	// reservedEpochs is the start of the upper half of the epoch range. Below it, a request may move a replica to any
	// epoch, because a replica that was down has missed elections. Above it, a request advances the epoch by at most
	// one, so that a single request cannot exhaust the epochs. A replica that lags further learns the epoch from
	// responses.
	reservedEpochs model.Epoch = 1 << 30
)

// acceptsEpoch reports whether a request may move this replica to the given epoch, which must be at least its
// current epoch.
func (m *Machine) acceptsEpoch(epoch model.Epoch) bool {
	return epoch <= reservedEpochs || epoch < LastEpoch && epoch-1 <= m.state.Epoch
}

// OutOfEpochs reports whether this replica can no longer start an election.
func (m *Machine) OutOfEpochs() bool { return m.state.Epoch >= LastEpoch-1 }
