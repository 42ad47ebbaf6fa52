package election

import (
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// Replica is a broker's side of the protocol, for one partition. Its checks keep a damaged replica from spreading its
// loss, whatever the controller decides. Only an unclean election that is recorded in the metadata overrides them.
type Replica struct {
	Condition
	// crashed is set after a start without a clean shutdown. It is cleared once this log has been compared with another replica's.
	crashed bool
	// uncleanEpoch and comparesLogs are copied from the latest Assignment.
	uncleanEpoch model.Epoch
	comparesLogs bool

	off rules
}

// Assignment is a partition's metadata as it concerns one replica.
type Assignment struct {
	Epoch model.Epoch
	// UncleanEpoch is the leader epoch of the latest unclean election, or 0 if there was none.
	UncleanEpoch model.Epoch
	// Elected says that this replica is the leader. InSync says that it is in the ISR of a partition that has a leader.
	Elected, InSync bool
	// Replaced says that another replica leads, and that the metadata no longer counts this one as complete; see [IsReplaced].
	Replaced bool
	// ReadOnly says that the leader only serves reads; see [Partition.IsReadOnly].
	ReadOnly bool
	// OnlyReplica says that no other broker in the cluster has a replica.
	OnlyReplica bool
	// ComparesLogs says that the controller can repeat an election, and compare the logs of all replicas in it.
	ComparesLogs bool
}

// IsReplaced reports whether the metadata no longer relies on replica n: the partition has a writable leader, and n is
// not listed as having every committed record. Reporting a loss of n would then change nothing. synced is
// [Policy.Synced]. Without it, being unverified does not count, because a replica then stays unverified whatever it has
// lost.
func IsReplaced(p *Partition, n model.NodeID, synced bool) bool {
	isComplete := slices.Contains(p.ISR, n) || slices.Contains(p.ELR, n) || synced && slices.Contains(p.Unverified, n)
	return p.Leader != model.NoNode && !p.IsReadOnly() && !isComplete
}

// acceptsLoss reports whether the partition must continue with this replica's log even if it lacks records: it is the
// only replica, or has won an unclean election.
func (a Assignment) acceptsLoss() bool {
	return a.OnlyReplica || a.Elected && a.UncleanEpoch == a.Epoch && a.Epoch > 0
}

// Opened returns the state of a replica whose log was just opened. lost and doubt are what the log has on record.
func Opened(lost bool, doubt string, crashed bool) Replica {
	return Replica{Condition: Condition{Lost: lost, Doubt: doubt, Conflict: model.NoEpoch}, crashed: crashed}
}

// HasCrashed reports whether the replica started without a clean shutdown and has not been compared with another one
// since; see [Report.Crashed].
func (r *Replica) HasCrashed() bool { return r.crashed }

// UncleanEpoch returns the leader epoch of the latest unclean election, or 0.
func (r *Replica) UncleanEpoch() model.Epoch { return r.uncleanEpoch }

// NeedsReport reports whether the controller must learn of this replica even while the partition has a leader.
func (r *Replica) NeedsReport() bool { return r.Condition != Condition{Conflict: model.NoEpoch} }

// Accept returns the assignment on which the replica acts, and whether it recognizes the leader. If it does not, the caller
// treats the partition as offline. isLeading says that the replica leads already.
//
// A replica that has lost records does not start to lead, and its report makes the controller elect another one. No
// replica follows a read-only leader.
func (r *Replica) Accept(a Assignment, isLeading bool) (_ Assignment, hasLeader bool) {
	refuses := (r.Lost || r.Repairing) && !isLeading && !a.acceptsLoss() && r.off.allows(ruleLostReplicaDoesNotLead)
	wouldFollowReadOnly := !a.Elected && a.ReadOnly
	if a.Elected && refuses || wouldFollowReadOnly {
		a.Elected, a.InSync = false, false
		return a, false
	}
	return a, true
}

// Assigned applies the assignment on which the replica acts. It reports whether that resolves the log's loss or doubt,
// in which case the caller clears them on disk. If keepLoss is set, they are left for a later call to resolve.
func (r *Replica) Assigned(a Assignment, keepLoss bool) (resolved bool) {
	r.uncleanEpoch, r.comparesLogs = a.UncleanEpoch, a.ComparesLogs
	// A leader that has asked for another election keeps asking until that has happened.
	awaitsElection := a.Elected && r.Conflict == a.Epoch
	if a.InSync && !awaitsElection {
		r.Conflict = model.NoEpoch
	}
	if a.InSync && !a.Elected {
		r.crashed = false
	}
	// A loss can be cleared once the metadata has recorded it, because the replica can then become eligible again only
	// by catching up. The replica must not wait until it sees itself in the ISR. If it stopped just before that, it
	// would report the old loss at its next start and be removed from the ISR again.
	isRecorded := a.Replaced && a.ComparesLogs && r.Doubt == "" && r.off.allows(ruleRecordedLossIsResolved)
	resolved = (r.Lost || r.Doubt != "") && (a.InSync || a.acceptsLoss() || isRecorded) && !keepLoss
	if resolved {
		r.Lost, r.Doubt = false, ""
	}
	return resolved
}

// Aligned records that the leader has found no divergence in this follower's log.
func (r *Replica) Aligned() { r.Conflict = model.NoEpoch }

// TrustsHighWatermark reports whether the records below this replica's high watermark still count as committed. After an
// unclean election they do not, until the replica's log has been checked against that leader's or a later one's.
// lastCommitted is the leader epoch of the last record below the high watermark. aligned is the leader epoch of the last
// such check.
func (r *Replica) TrustsHighWatermark(lastCommitted, aligned model.Epoch) bool {
	return r.uncleanEpoch == 0 || max(lastCommitted, aligned) >= r.uncleanEpoch || !r.off.allows(ruleUncleanAllowsTruncation)
}

// FollowerContinuesLog records that a follower has all of this leader's log, and more. It reports whether the leader
// yields, which means that it asks for another election instead of making the follower truncate.
//
// A leader that has crashed may lack committed records, and the follower's high watermark may be too old to show that.
// Electing the follower loses nothing. The leader yields only once, because the controller may be unable to elect it.
func (r *Replica) FollowerContinuesLog(epoch model.Epoch) (yields bool) {
	if r.crashed && r.comparesLogs && epoch > 0 && r.off.allows(ruleCrashedLeaderYields) {
		r.crashed, r.Conflict = false, epoch
	}
	return r.Conflict == epoch
}
