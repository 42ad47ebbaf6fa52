package partition

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/internal/kraft/election"
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/model"
)

// This file connects a partition to the state machine [election.Replica], which decides whether a replica that may have
// lost records may lead or truncate. docs/internals/leadership.md#elections specifies the rules.

// ErrLeaderLacksCommitted says that following the leader would truncate committed records.
var ErrLeaderLacksCommitted = errors.New("partition: the leader lacks committed records")

// integrity is what a replica knows about the completeness of its log. The partition's lock guards it.
type integrity struct {
	election.Replica
	// partitionEpoch is the partition epoch of the latest assignment.
	partitionEpoch int32
	// needsReport is a copy of NeedsReport. It is read without the partition's lock, because a hung disk can block the
	// lock's holder.
	needsReport atomic.Bool
}

// publish updates needsReport. It must be called after every change to the embedded election.Replica.
func (i *integrity) publish() { i.needsReport.Store(i.NeedsReport()) }

// HasLossOrConflict reports whether the replica has or may have lost records, or holds committed records that its leader lacks.
// It does not wait for the partition's lock.
func (p *Partition) HasLossOrConflict() bool { return p.mu.integrity.needsReport.Load() }

// effectiveAssignmentLocked returns the assignment that this replica acts on. That is the controller's assignment, but
// without a leader if the replica must not lead or follow yet. resolved is set if the log's record of a loss can now be
// cleared.
func (p *Partition) effectiveAssignmentLocked(a isr.Assignment) (_ isr.Assignment, resolved bool) {
	i := &p.mu.integrity
	defer i.publish()
	role := election.Assignment{
		Epoch: a.Epoch, UncleanEpoch: a.UncleanEpoch, OnlyReplica: a.OnlyReplica, ComparesLogs: a.ComparesLogs, ReadOnly: a.ReadOnly,
		Elected: a.Leader == p.self, InSync: a.Leader != model.NoNode && slices.Contains(a.ISR, p.self), Replaced: a.Replaced,
	}
	role, hasLeader := i.Accept(role, p.mu.replica.IsLeader())
	if !hasLeader {
		a.Leader = model.NoNode
	}
	if p.mu.remote.check = p.remoteCheckLocked(a); p.mu.remote.check != NoRemoteCheck {
		a.Leader = model.NoNode
	}
	// A tiered replica may still find its lost records in remote storage. Until it has looked there, the loss must stay
	// on record, so that a restart does not forget it.
	awaitsRemote := p.Config().Tiering.IsOn() && a.Leader == model.NoNode && (len(a.Replicas) == 1 || p.mu.remote.check != NoRemoteCheck)
	i.partitionEpoch = a.PartitionEpoch
	return a, i.Assigned(role, awaitsRemote)
}

// protectedOffsetLocked returns the offset below which records must not be truncated. That is the high watermark, or
// the log start offset if an unclean election may have invalidated the high watermark.
func (p *Partition) protectedOffsetLocked() (model.Offset, error) {
	log, committed := p.Log(), p.mu.replica.HighWatermark()
	if at, ok := log.UnconfirmedFrom(); ok && p.mu.integrity.HasCrashed() {
		committed = min(committed, at)
	}
	if committed <= log.LogStart() {
		return log.LogStart(), nil
	}
	epoch, err := log.EpochAt(committed - 1)
	if !p.mu.integrity.TrustsHighWatermark(epoch, p.mu.alignedEpoch) {
		return log.LogStart(), err
	}
	return committed, err
}

// checkTruncationLocked returns ErrLeaderLacksCommitted if the records from an offset on must not be dropped.
func (p *Partition) checkTruncationLocked(from model.Offset) error {
	protected, err := p.protectedOffsetLocked()
	if err != nil || p.mu.integrity.MayTruncate(p.mu.replica.Epoch(), max(from, p.Start()), protected) {
		return err
	}
	p.mu.integrity.publish()
	return fmt.Errorf("%w: its log differs from offset %d on, and the high watermark here is %d", ErrLeaderLacksCommitted, from, protected)
}

// yieldsTo is called when a follower has more records than this leader, and its log continues the leader's. It reports
// whether the leader asks for another election instead of making the follower truncate.
func (p *Partition) yieldsTo(follower model.NodeID) bool {
	p.mu.Lock()
	i, epoch := &p.mu.integrity, p.mu.replica.Epoch()
	hasYielded := i.Conflict == epoch
	yields := p.mu.replica.IsLeader() && i.FollowerContinuesLog(epoch)
	i.publish()
	p.mu.Unlock()
	if yields && !hasYielded {
		p.Disk().LeaderInDoubt(p, follower)
	}
	return yields
}

// HighWatermark returns the offset below which this replica knows its log to be committed.
func (p *Partition) HighWatermark() model.Offset {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.replica.HighWatermark()
}

// LogReport describes a log for the controller's choice of a leader.
type LogReport struct {
	election.Report
	LeaderEpoch model.Epoch
}

// reportedEpochs limits the leader epochs in a LogReport. Replicas differ only in their last few epochs.
const reportedEpochs = 32

// LogReport describes this replica's log.
func (p *Partition) LogReport() (LogReport, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.failed != nil {
		return LogReport{}, p.mu.failed
	}
	log, i := p.Log(), &p.mu.integrity
	r := LogReport{LeaderEpoch: p.mu.replica.Epoch(), Report: election.Report{
		Node: p.self, PartitionEpoch: i.partitionEpoch, Start: log.LogStart(), End: log.End(), Crashed: i.HasCrashed(), Condition: i.Condition,
	}}
	// A leader does not report a pending repair, because it is repaired while it keeps leading.
	r.Repairing = r.Repairing && !p.mu.replica.IsLeader()
	if p.mu.remote.check != NoRemoteCheck {
		// The election has accepted this log as it is. Reporting its loss would repeat the election before the check can end.
		r.Lost, r.Repairing = false, false
	}
	if p.Config().FsyncAcks {
		r.End = max(r.Start, log.SyncedEnd())
	}
	protected, err := p.protectedOffsetLocked()
	if err != nil {
		return r, err
	}
	r.HighWatermark = min(protected, r.End)
	epochs, err := log.Epochs()
	for _, e := range epochs[max(0, len(epochs)-reportedEpochs):] {
		r.Epochs = append(r.Epochs, election.EpochStart{Epoch: e.Epoch, Start: e.Start})
	}
	return r, err
}
