package producerstate

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Guard is a verification guard (KIP-890). The leader takes a guard before asking the coordinator whether the
// partition is part of the transaction, and presents it with the transaction's first batch. A marker written in
// between invalidates the guard, because a late batch would otherwise open a hanging transaction.
type Guard uint64

// NoGuard is what [State.Verify] returns if no verification is needed.
const NoGuard Guard = 0

// maxVerifying limits the pending verifications of one partition. Each takes about 100 bytes until its batch arrives
// or its producer expires. Beyond the limit the oldest verification is dropped, its batch is rejected, and the
// client aborts the transaction.
const maxVerifying = 10_000

// verification is the pending verification of one producer's transaction.
type verification struct {
	guard     Guard
	startedAt int64 // When the verification began, in Unix milliseconds.
	// lowest is the lowest sequence submitted for verification in this epoch. No batch may overtake it.
	lowest int32
	epoch  int16
	// confirmed is the epoch that the coordinator has verified. It is used for batches without a guard.
	confirmed int16
	// startAtZero is set for transaction version 2, in which an unknown producer must begin with sequence 0.
	startAtZero bool
}

// queuedVerification is an entry in the queue of verifications, oldest first. It may refer to one that has finished.
type queuedVerification struct {
	id    model.ProducerID
	guard Guard
}

// Verify starts the verification of a transactional batch with the id, epoch and first sequence in p. It returns
// NoGuard if p already has an open transaction in this partition, and ErrInvalidEpoch if a later epoch has written
// to it. startAtZero is for clients that use transaction version 2.
func (s *State) Verify(now time.Time, p record.Producer, startAtZero bool) (Guard, error) {
	if known := s.producers[p.ID]; known != nil {
		if p.Epoch < known.epoch {
			return NoGuard, errStale(known, p.Epoch)
		}
		if known.inTxn(p.Epoch) {
			return NoGuard, nil
		}
	}
	v := s.verifying[p.ID]
	switch {
	case v == nil:
		v = s.startVerification(now, p, startAtZero)
	case p.Epoch > v.epoch:
		// Kafka does not update startAtZero, so a version 1 transaction hangs if a version 2 verification preceded
		// it.
		v.epoch, v.lowest, v.startAtZero = p.Epoch, p.Sequence, startAtZero
	case p.Epoch == v.epoch:
		v.lowest = min(v.lowest, p.Sequence)
	}
	return v.guard, nil
}

func (s *State) startVerification(now time.Time, p record.Producer, startAtZero bool) *verification {
	s.dropVerifications(func(*verification) bool { return len(s.verifying) >= maxVerifying })
	// Guards derive from the clock, so that they differ from those of an earlier State, for example before the log
	// was moved.
	s.guards = max(s.guards+1, Guard(max(0, now.UnixNano())))
	v := &verification{guard: s.guards, startedAt: now.UnixMilli(), lowest: p.Sequence, epoch: p.Epoch, confirmed: noEpoch, startAtZero: startAtZero}
	if s.verifying == nil {
		s.verifying = map[model.ProducerID]*verification{}
	}
	s.verifying[p.ID] = v
	s.verificationQueue = append(s.verificationQueue, queuedVerification{p.ID, v.guard})
	return v
}

// isFinished reports whether an entry of the queue no longer stands for a pending verification.
func (s *State) isFinished(q queuedVerification) bool {
	v := s.verifying[q.id]
	return v == nil || v.guard != q.guard
}

// dropVerifications drops the oldest pending verifications as long as drop returns true, and the finished entries among them.
func (s *State) dropVerifications(drop func(*verification) bool) {
	for ; len(s.verificationQueue) > 0; s.verificationQueue = s.verificationQueue[1:] {
		if oldest := s.verificationQueue[0]; !s.isFinished(oldest) {
			if !drop(s.verifying[oldest.id]) {
				return
			}
			delete(s.verifying, oldest.id)
		}
	}
	s.verificationQueue = nil
}

// Confirm records that the coordinator has verified that this partition is part of the transaction. It is needed for
// batches that a coordinator appends on a client's behalf, because unlike client batches they have no guard to
// present.
func (s *State) Confirm(id model.ProducerID, epoch int16, g Guard) {
	if v := s.verifying[id]; v != nil && v.guard == g && g != NoGuard {
		v.confirmed = max(v.confirmed, epoch)
	}
}

// verified reports whether a batch may open a transaction.
func (s *State) verified(b record.Batch, o CheckOptions) bool {
	v := s.verifying[b.ProducerID()]
	switch {
	case o.Unverified:
		return true
	case v == nil:
		return false
	case o.Origin == Coordinator:
		return v.confirmed == b.ProducerEpoch()
	}
	return v.guard == o.Guard
}

// endVerification ends a producer's verification once its batch or marker is written. A marker does not end a
// verification that belongs to the next transaction, which in version 2 has the marker's epoch.
func (s *State) endVerification(b record.Batch) {
	v := s.verifying[b.ProducerID()]
	if v == nil || v.startAtZero && b.IsControl() && b.ProducerEpoch() == v.epoch {
		return
	}
	delete(s.verifying, b.ProducerID())
	if len(s.verifying) == 0 {
		s.verificationQueue = nil
	} else if len(s.verificationQueue) > 2*maxVerifying {
		s.verificationQueue = slices.DeleteFunc(s.verificationQueue, s.isFinished)
	}
}
