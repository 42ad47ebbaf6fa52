package partition

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// SetUnverified sets whether transactions may begin here without verification by their coordinator
// (transaction.partition.verification.enable=false).
func (p *Partition) SetUnverified(v bool) { p.unverified.Store(v) }

// VerifyTransaction is called before appending a transactional batch; pr holds the batch's producer id, epoch and first
// sequence number. If it returns producerstate.NoGuard, no verification is needed. Otherwise the caller must confirm
// with the transaction coordinator that this partition is in the transaction, and then append with the guard.
//
// startAtZero is set for clients that use transaction version 2. For them the broker itself adds the partition to the
// transaction, so it contacts the coordinator even if verification is disabled.
//
// It fails with ErrNotLeader, ErrOffline, ErrReadOnly or [producerstate.ErrInvalidEpoch].
func (p *Partition) VerifyTransaction(pr record.Producer, startAtZero bool, now time.Time) (producerstate.Guard, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch err := p.checkLeaderLocked(); {
	case err != nil:
		return producerstate.NoGuard, err
	case p.Config().Mirror.IsReadOnly():
		return producerstate.NoGuard, ErrReadOnly
	case !startAtZero && p.unverified.Load():
		return producerstate.NoGuard, nil
	}
	return p.mu.producers.Verify(p.clock.Or(now).Now, pr, startAtZero)
}

// ConfirmTransaction records a successful verification when the verifying caller does not append the batch itself.
// That is the case for a coordinator's batch of transactional offset commits.
func (p *Partition) ConfirmTransaction(id model.ProducerID, epoch int16, g producerstate.Guard) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.producers.Confirm(id, epoch, g)
}

// Marker is the end of a transaction in a partition.
type Marker struct {
	ProducerID       model.ProducerID
	ProducerEpoch    int16
	CoordinatorEpoch int32
	Committed        bool
	// TransactionVersion is the coordinator's transaction version. From version 2, the marker's producer epoch is
	// higher than the transaction's.
	TransactionVersion int16
	// Serial grows with each transaction that the coordinator ends, and LeaderEpoch is the partition's as the coordinator
	// knows it. Serial is 0 if the marker comes from Kafka or needs no [Partition.AdmitMarker].
	Serial      int64
	LeaderEpoch model.Epoch
}

func (m *Marker) batch(now time.Time) record.Batch {
	kind := record.Abort
	if m.Committed {
		kind = record.Commit
	}
	return record.EndTxnMarker(m.ProducerID, m.ProducerEpoch, m.CoordinatorEpoch, kind, now.UnixMilli())
}

func (m *Marker) check() producerstate.CheckOptions {
	return producerstate.CheckOptions{Origin: producerstate.Coordinator, TransactionVersion: m.TransactionVersion}
}

// AppendMarker ends a producer's transaction. A duplicate marker is appended again and has no effect.
// read_committed consumers advance once the marker is committed, which requires min.insync.replicas.
//
// In addition to the errors of Append, it returns [producerstate.ErrInvalidEpoch] and
// [producerstate.ErrCoordinatorFenced].
func (p *Partition) AppendMarker(m Marker, now time.Time) (Appended, error) {
	if p.config.Load().Dafka {
		return p.skipMarker()
	}
	epoch := model.NoEpoch
	if m.Serial != 0 {
		epoch = m.LeaderEpoch
	}
	return p.append(m.batch(p.clock.Or(now).Now), appendConditions{acksAll: true, epoch: epoch, check: m.check()}, now)
}

// CheckMarker validates a marker against the producer state without appending it.
func (p *Partition) CheckMarker(m Marker) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, err := p.mu.producers.Check(m.batch(time.Time{}), m.check())
	return err
}

// CheckCoordinatorBatch validates a coordinator's transactional batch against the producer state.
func (p *Partition) CheckCoordinatorBatch(pr record.Producer) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.producers.CheckCoordinated(pr, p.unverified.Load())
}

// AppendInEpoch appends a coordinator's batch or a marker if this replica is the leader in epoch. Otherwise it
// returns ErrFencedEpoch, ErrUnknownEpoch or ErrNotLeader. Sequences are not checked.
func (p *Partition) AppendInEpoch(epoch model.Epoch, b record.Batch, now time.Time) (Appended, error) {
	return p.append(b, appendConditions{acksAll: true, epoch: epoch, check: producerstate.CheckOptions{Origin: producerstate.Coordinator}}, now)
}

// Replay calls the callback for every batch in the log, committed or not, and returns the log end offset. A batch is
// valid only during the call.
func (p *Partition) Replay(each func(record.Batch) error) (model.Offset, error) {
	log := p.Log()
	end := log.End()
	var progress progress
	err := log.ScanScheduled(context.Background(), iosched.CatchUp, log.Start(), end, func(b record.Batch) error {
		end = max(end, b.End())
		progress.report(log, b.End(), end)
		return each(b)
	})
	return end, err
}
