package election

import (
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// The ISR and ELR say which replicas once had every committed record, not which still have them: a disk can lose synced
// data, and a data directory can be restored from a backup. So before an offline partition gets a leader, the controller
// compares the logs that its replicas report. It looks for a base, which is a log that has every committed record, and
// elects the live replica with the longest log that contains the base.

// electByLogs chooses a leader by comparing logs, or decides to keep waiting. It is for a partition that has no writable
// leader, or whose ISR is empty.
func (u *update) electByLogs() Decision {
	if u.wasWritable() {
		u.logs = nil // Ignore the reports, because the leader may have appended records since they were made.
	}
	if slices.ContainsFunc(u.logs, func(l Report) bool { return l.LastEpoch() > u.Epoch }) {
		return Decision{Leader: model.NoNode, Reason: AwaitEpoch}
	}
	d := u.chooseByLogs()
	if d.Leader == model.NoNode && u.before.IsReadOnly() && u.mayServeReads(u.before.Leader) {
		d.Leader = u.before.Leader
	}
	return d
}

func (u *update) chooseByLogs() Decision {
	waited := u.event.Waited || u.event.Forced
	absent := filter(u.Replicas, u.isAbsent)
	if !slices.ContainsFunc(u.Replicas, u.isLive) && u.emptyReplica() == model.NoNode {
		return u.await(AwaitAnyReplica, filter(u.Replicas, u.isEligible))
	}
	if expected := filter(absent, u.isExpected); len(u.logs) == 0 || len(expected) > 0 && !waited {
		return u.await(AwaitReports, expected)
	}
	if leader := u.leaderWithCompleteLog(); leader != model.NoNode {
		return Decision{Leader: leader, Reason: CompleteLog}
	}
	// No log is known to be complete, so wait briefly for the absent replicas, any of which may have more records.
	if len(absent) > 0 && !waited && !u.Unclean && u.off.allows(ruleAwaitLiveReplicas) {
		return u.await(AwaitReports, absent)
	}
	base := u.bestLiveLog(u.isSynced)
	if base != nil && u.isConfirmed(base, absent) {
		return Decision{Leader: u.longestExtension(base, acceptsCleanElection), Reason: ConfirmedLog}
	}
	d := u.electUnconfirmed(base, absent)
	if d.Leader == model.NoNode && base != nil && !u.before.IsReadOnly() && u.mayServeReads(base.Node) {
		d.Leader = base.Node
	}
	return d
}

// isExpected reports whether the election should wait briefly for an absent replica's report, even if a complete log has
// been reported. It always waits for a live replica. It waits for others that may have more records if every complete
// log comes from a replica that has crashed, reports a conflict, or is not live.
//
// A killed process has lost nothing, but only a comparison would reveal a change to its files since then. A leader that
// reports a conflict may have seen the longer log of a follower that is still starting.
func (u *update) isExpected(n model.NodeID) bool {
	if u.isLive(n) {
		return u.off.allows(ruleAwaitLiveReplicas)
	}
	isUnquestioned := func(l Report) bool {
		return u.hadAllCommitted(&l) && u.isLive(l.Node) && !l.Crashed && l.Conflict == model.NoEpoch
	}
	mayHaveMore := u.event.Node(n).Starting || u.isEligible(n) && !u.Unclean
	return mayHaveMore && !slices.ContainsFunc(u.logs, isUnquestioned) && u.off.allows(ruleCrashedReplicaIsCompared)
}

// leaderWithCompleteLog returns the best live replica whose log contains a complete one, or NoNode. The complete log's
// own replica may be down by now.
func (u *update) leaderWithCompleteLog() model.NodeID {
	leader := model.NoNode
	for i := range u.logs {
		base := &u.logs[i]
		if !u.hadAllCommitted(base) || slices.Contains(u.Unverified, base.Node) {
			continue
		}
		n := u.longestExtension(base, acceptsCleanElection)
		if leader == model.NoNode || n != model.NoNode && compareLogs(u.reportOf(n), u.reportOf(leader)) > 0 {
			leader = n
		}
	}
	return leader
}

// isConfirmed reports whether base, the best synced log, can be trusted to have every committed record. By itself it
// cannot: a disk that dropped its last synced writes looks the same as one that lost power before them.
//
// It is confirmed if a second live replica also had every committed record. At most one disk is assumed to have dropped
// writes, so the better of the two logs is complete. It is also confirmed if no replica is absent and no damaged log is
// better, because electing a damaged log needs an unclean election.
func (u *update) isConfirmed(base *Report, absent []model.NodeID) bool {
	if u.bestLiveLog(func(l *Report) bool { return l.Node != base.Node && u.isInISROrELR(l.Node) }) != nil {
		return true
	}
	return len(absent) == 0 && u.longestExtension(base, acceptsCleanElection) == u.longestExtension(base, acceptsUncleanElection)
}

// electUnconfirmed makes the decision when no live log is known to have every committed record. It waits for the
// replicas that may have more, or else holds an unclean election. base is the best synced log, or nil.
func (u *update) electUnconfirmed(base *Report, absent []model.NodeID) Decision {
	if base == nil {
		base = u.bestLiveLog(func(l *Report) bool { return u.isEligible(l.Node) })
	}
	why, awaited := u.awaitedReplicas(base, absent)
	if len(awaited) > 0 && !u.Unclean {
		d := u.await(why, awaited)
		if why == AwaitIntact {
			d.Doubt = base.Doubt
		}
		return d
	}
	starting := filter(absent, func(n model.NodeID) bool { return u.event.Node(n).Starting })
	if len(starting) > 0 && !u.event.Forced && u.off.allows(ruleAwaitStartingReplicas) {
		return u.await(AwaitStart, starting)
	}
	if base == nil {
		base = u.bestLiveLog(func(l *Report) bool { return u.mayLeadUncleanly(l.Node) })
	}
	if base == nil && u.bestLiveLog(func(l *Report) bool { return !u.countsAsMissing(l.Node) }) != nil {
		return u.await(AwaitSource, filter(u.Replicas, u.countsAsReplica))
	}
	if base == nil {
		return u.startEmptyOr(u.await(AwaitLog, u.Replicas))
	}
	switch leader := u.longestExtension(base, acceptsUncleanElection); {
	case leader != model.NoNode && len(awaited) == 0:
		return Decision{Leader: leader, Reason: BestLog}
	case leader != model.NoNode:
		return Decision{Leader: leader, Reason: UncleanAllowed}
	case u.Unclean:
		return Decision{Leader: base.Node, Reason: UncleanAllowed}
	}
	return u.await(AwaitRepair, []model.NodeID{base.Node})
}

// awaitedReplicas returns the absent replicas that the election waits for without a time limit, and the reason. base is
// the best live log of an eligible replica, or nil. The election waits longer than Kafka's only if a replica has
// evidence of a loss, or if an absent replica is complete although Kafka would no longer list it as eligible.
func (u *update) awaitedReplicas(base *Report, absent []model.NodeID) (Reason, []model.NodeID) {
	// Also wait for an eligible replica whose broker was unregistered. Removing a broker does not mean that its records may be lost.
	eligible := filter(u.Replicas, func(n model.NodeID) bool {
		return u.isEligible(n) && (slices.Contains(absent, n) || !u.event.Node(n).Registered)
	})
	switch {
	case base == nil && len(eligible) > 0:
		return AwaitComplete, eligible
	case base == nil && u.off.allows(ruleAwaitIntactReplicas):
		return AwaitAllReplicas, absent
	case base != nil && base.isInDoubt() && u.off.allows(ruleAwaitIntactReplicas):
		return AwaitIntact, eligible
	case base == nil, u.requiredISR(u.MinISR) <= 1 && u.off.allows(ruleMinISROneChoosesAvailability), !u.off.allows(ruleAwaitCompleteReplicas):
		return AwaitComplete, nil
	}
	// Do not wait for unverified replicas. They have lost power too, so they are no better than base, and Kafka does not
	// wait for them either.
	complete := without(eligible, u.Unverified)
	// Replicas that a reassignment is removing are awaited too. A move, which the balancer may have started, does not
	// permit the loss of records.
	if !u.off.allows(ruleAwaitRemovedReplicas) {
		complete = without(complete, u.Removing)
	}
	if u.isSynced(base) {
		return AwaitConfirmation, complete
	}
	return AwaitComplete, complete
}

// isAbsent reports whether a replica may have a log that the election cannot use now: it has sent no report, its data
// directory is gone, or it has a log but is not live. A replica on an unregistered broker does not count as absent.
// Nor does an incomplete target of a move that is down, because a move must not make a partition less available.
func (u *update) isAbsent(n model.NodeID) bool {
	l, node := u.reportOf(n), u.event.Node(n)
	isAwaited := node.Registered && (node.Live || node.Starting || !u.IsBeingCopied(n))
	return isAwaited && (l == nil || l.DirectoryGone || !node.Live && !l.IsMissing())
}

func (u *update) isInISROrELR(n model.NodeID) bool {
	return (slices.Contains(u.ISR, n) || slices.Contains(u.ELR, n)) && !u.mayLackCommitted(n)
}

// isEligible reports whether a replica had every committed record, at least until it lost power.
func (u *update) isEligible(n model.NodeID) bool {
	return u.isInISROrELR(n) || slices.Contains(u.Unverified, n) && u.lossOf(n) < Rollback
}

// hadAllCommitted reports whether a replica stored every committed record, and has found no damage since.
func (u *update) hadAllCommitted(l *Report) bool { return u.isInISROrELR(l.Node) && !l.isInDoubt() }

// isSynced reports whether a log is complete unless its disk has dropped synced writes. Without an ELR, the metadata
// does not record which replicas had synced, so the topic's setting decides.
func (u *update) isSynced(l *Report) bool {
	return u.hadAllCommitted(l) && !l.Lost && (u.HasELR || u.Synced)
}

// mayServeReads reports whether a replica may be a read-only leader.
func (u *update) mayServeReads(n model.NodeID) bool {
	return u.ReadOnlyLeaders && u.isLive(n) && slices.Contains(u.ELR, n) && slices.Contains(u.Unverified, n)
}

func acceptsCleanElection(l *Report) bool { return !l.Lost && !l.isInDoubt() }

func acceptsUncleanElection(l *Report) bool { return !l.Repairing }

// bestLiveLog returns the most complete log of a live replica for which test returns true, or nil. The first replica
// wins a tie.
func (u *update) bestLiveLog(test func(*Report) bool) (best *Report) {
	bestLacksCommitted := false
	for i := range u.logs {
		l := &u.logs[i]
		if l.IsMissing() || !u.isLive(l.Node) || !test(l) {
			continue
		}
		lacksCommitted := u.lacksCommitted(l)
		isMoreComplete := bestLacksCommitted && !lacksCommitted
		isEquallyComplete := bestLacksCommitted == lacksCommitted
		if best == nil || isMoreComplete || isEquallyComplete && compareLogs(l, best) > 0 {
			best, bestLacksCommitted = l, lacksCommitted
		}
	}
	return best
}

// longestExtension returns the live replica with the longest log that contains base, of those for which test returns
// true. It returns NoNode if there is none. Such a replica has all that base has, even if it is not in the ELR.
func (u *update) longestExtension(base *Report, test func(*Report) bool) model.NodeID {
	baseCanLead := u.isLive(base.Node) && test(base) && !base.isInDoubt()
	best := u.bestLiveLog(func(l *Report) bool {
		// A replica that is not eligible is a candidate only if it is longer than base, or if base cannot lead. It must
		// not start earlier than base, because it may have missed a DeleteRecords request.
		gains := (l.Start >= base.Start || !u.off.allows(ruleDeletedStaysDeleted)) && (l.End > base.End || !baseCanLead)
		isCandidate := l == base || u.off.allows(ruleLongestLogLeads) && (u.isEligible(l.Node) || gains)
		return isCandidate && test(l) && l.containsPrefix(base, base.End)
	})
	if best == nil {
		return model.NoNode
	}
	return best.Node
}
