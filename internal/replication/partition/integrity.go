package partition

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

// Two checks keep a damaged replica from spreading its data loss, whatever the controller decides. A replica that
// knows it lost records does not act as leader, and a follower does not truncate committed records. An unclean
// election recorded in the metadata overrides both checks.

// ErrLeaderLacksCommitted says that following the leader would truncate committed records.
var ErrLeaderLacksCommitted = errors.New("partition: the leader lacks committed records")

// integrity is what a replica knows about the completeness of its log. The partition's lock guards it.
type integrity struct {
	lost        bool // The log has lost durable records; see [commitlog.Log.Lost].
	verified    bool // The log cannot have lost its last records without detection; see [LogReport.Verified].
	unconfirmed bool // See [Partition.IsUnconfirmed].
	// doubt is why the log may lack its newest records, or "". repairing is set while the producer state lacks damaged batches.
	doubt     string
	repairing bool
	// unverifiedEpoch is the leader epoch in which this replica was elected without being verified, or 0.
	unverifiedEpoch model.Epoch
	// conflict is the first leader epoch in which this replica found that the leader may lack committed records, or NoEpoch.
	conflict model.Epoch
	// eligible, comparesLogs, unclean and partitionEpoch are those of the latest assignment.
	comparesLogs   bool
	eligible       []model.NodeID
	unclean        model.Epoch
	partitionEpoch int32
	// hasLoss is returned by HasLossOrConflict. It is read without the partition's lock, because a hung disk can block
	// the lock's holder.
	hasLoss atomic.Bool
}

func (i *integrity) setConflict(epoch model.Epoch) {
	i.conflict = epoch
	i.publish()
}

func (i *integrity) setRepairing(repairing bool) {
	i.repairing = repairing
	i.publish()
}

func (i *integrity) publish() {
	i.hasLoss.Store(i.lost || i.doubt != "" || i.repairing || i.conflict != model.NoEpoch)
}

// HasLossOrConflict reports whether the replica has or may have lost records, or holds committed records that its leader lacks.
// It does not wait for the partition's lock.
func (p *Partition) HasLossOrConflict() bool { return p.mu.integrity.hasLoss.Load() }

// effectiveAssignmentLocked returns the assignment that this replica acts on, and whether it resolves a loss of records.
func (p *Partition) effectiveAssignmentLocked(a isr.Assignment) (_ isr.Assignment, resolved bool) {
	i := &p.mu.integrity
	i.eligible, i.comparesLogs, i.unclean, i.partitionEpoch = a.Eligible, a.ComparesLogs, a.UncleanEpoch, a.PartitionEpoch
	inSync := a.Leader != model.NoNode && slices.Contains(a.ISR, p.self)
	accepted := a.OnlyReplica || a.Leader == p.self && a.UncleanEpoch == a.Epoch && a.Epoch > 0
	if a.Leader == p.self && (i.lost || i.repairing) && !accepted && !p.mu.replica.IsLeader() {
		a.Leader, inSync = model.NoNode, false
	}
	// A leader that has asked for another election stays in doubt until that has happened.
	resolved = (i.lost || i.doubt != "") && (inSync || accepted) && !(a.Leader == p.self && i.conflict == a.Epoch)
	if p.mu.remote.check = p.remoteCheckLocked(a); p.mu.remote.check != NoRemoteCheck {
		a.Leader = model.NoNode
	}
	if p.Config().Tiering.IsOn() && a.Leader == model.NoNode && (len(a.Replicas) == 1 || p.mu.remote.check != NoRemoteCheck) {
		resolved = false // The loss stays on record until the replica has looked in remote storage, also across a restart.
	}
	if resolved {
		i.lost, i.doubt = false, ""
	}
	if a.Leader == p.self && !i.verified && !accepted {
		i.unverifiedEpoch = a.Epoch
	}
	if inSync && i.doubt == "" {
		i.verified, i.conflict = i.verified || len(a.ISR) > 1 || len(a.Eligible) == 0, model.NoEpoch
	}
	// A reassignment is a recorded decision to go on without the replicas that are down.
	i.unconfirmed = !i.verified && a.Adding == 0 && (inSync && len(a.Eligible) > 0 || slices.Contains(a.Eligible, p.self) && len(a.Eligible) > 1)
	i.publish()
	return a, resolved
}

// IsUnconfirmed reports whether this replica counts as complete although it has crashed, and no other eligible replica has
// confirmed its log since.
func (p *Partition) IsUnconfirmed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.integrity.unconfirmed
}

// mayJoinLocked reports whether this leader may let a follower into the ISR. With a follower that was lagging, an
// unconfirmed leader could commit new records at offsets that its disk has lost.
func (p *Partition) mayJoinLocked(follower model.NodeID) bool {
	i := &p.mu.integrity
	return !i.unconfirmed || slices.Contains(i.eligible, follower) || p.Config().UncleanElection
}

// protectedOffsetLocked returns the offset below which records must not be truncated. That is the high watermark, or
// the log start offset if an unclean election may have invalidated the high watermark.
func (p *Partition) protectedOffsetLocked() (model.Offset, error) {
	log, committed := p.Log(), p.mu.replica.HighWatermark()
	if at, ok := log.UnconfirmedFrom(); ok && !p.mu.integrity.verified {
		committed = min(committed, at)
	}
	if committed <= log.LogStart() {
		return log.LogStart(), nil
	}
	epoch, err := log.EpochAt(committed - 1)
	if unclean := p.mu.integrity.unclean; unclean > 0 && epoch < unclean && p.mu.alignedEpoch < unclean {
		return log.LogStart(), err
	}
	return committed, err
}

// checkTruncationLocked returns ErrLeaderLacksCommitted if the records from an offset on must not be dropped.
func (p *Partition) checkTruncationLocked(from model.Offset) error {
	protected, err := p.protectedOffsetLocked()
	if err != nil || max(from, p.Start()) >= protected {
		return err
	}
	if i := &p.mu.integrity; i.conflict == model.NoEpoch {
		i.setConflict(p.mu.replica.Epoch())
	}
	return fmt.Errorf("%w: its log differs from offset %d on, and the high watermark here is %d", ErrLeaderLacksCommitted, from, protected)
}

// yieldsTo reports whether this leader must not make a follower truncate, and asks for another election instead.
//
// After a crash, a replica cannot tell records that its disk lost from records that it never wrote, and it is elected if
// no other returns in time. A follower in the ELR has every committed record, and nothing has been committed since it
// left the ISR. So if it has records that this log lacks, it is the safer leader. So is any follower whose log
// continues this one, which is possible until this leader appends.
func (p *Partition) yieldsTo(follower model.NodeID, continuesLog bool) bool {
	p.mu.Lock()
	i, epoch := &p.mu.integrity, p.mu.replica.Epoch()
	yields := epoch > 0 && i.unverifiedEpoch == epoch && i.comparesLogs && (continuesLog || slices.Contains(i.eligible, follower))
	first := yields && i.conflict != epoch
	if first {
		i.doubt = fmt.Sprintf("after a crash, it lacks records that node %d has", follower)
		i.setConflict(epoch)
	}
	p.mu.Unlock()
	if first {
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
	LeaderEpoch    model.Epoch
	PartitionEpoch int32
	// End counts only synced records if the topic has durability=fsync.
	Start, HighWatermark, End model.Offset
	// Epochs are the last leader epochs that have records.
	Epochs []commitlog.EpochStart
	// Lost says that the log lacks records that it once held durably.
	Lost bool
	// Doubt is why the log may lack its newest records, or "". Repairing says that the replica cannot lead until damaged
	// records have been repaired.
	Doubt     string
	Repairing bool
	// Verified says that the log cannot have lost its last records without detection. That holds if the broker was shut
	// down cleanly, or the replica has since been in an ISR that had another member or left no other replica eligible.
	Verified bool
	// Conflict is the first leader epoch in which the replica found that the leader may lack committed records, or NoEpoch.
	Conflict model.Epoch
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
	r := LogReport{
		LeaderEpoch: p.mu.replica.Epoch(), PartitionEpoch: i.partitionEpoch, Start: log.LogStart(), End: log.End(),
		Lost: i.lost, Doubt: i.doubt, Repairing: i.repairing && !p.mu.replica.IsLeader(),
		Verified: i.verified, Conflict: i.conflict,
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
	r.Epochs = epochs[max(0, len(epochs)-reportedEpochs):]
	return r, err
}
