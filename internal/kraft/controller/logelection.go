package controller

import (
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// The ISR and ELR say which replicas once had every committed record, not which still have them: a disk
// can lose synced data, and a data directory can be restored from a backup. So before an offline partition
// gets a leader, the controller compares the logs that its replicas report.
// docs/decisions/0009-elections-compare-logs.md has the reasoning.

// readLogReports takes replicas that are known to lack committed records out of the ISR and ELR.
func (v *partitionUpdate) readLogReports() {
	v.logs = v.reports.current(v.image, partitionKey{v.topic.ID, v.index}, v.original)
	if v.original.Leader != model.NoNode {
		// A report is outdated if the follower has caught up since, and has joined the ISR or is joining it now.
		joining := without(v.ISR, v.original.ISR)
		v.logs = slices.DeleteFunc(v.logs, func(l replicaLog) bool {
			return l.PartitionEpoch != v.original.PartitionEpoch || slices.Contains(joining, l.broker)
		})
	}
	for _, l := range v.logs {
		if l.LostRecords || v.original.Leader == model.NoNode && v.lacksCommitted(l) {
			v.lost = append(v.lost, l.broker)
			v.ISR = without(v.ISR, []model.NodeID{l.broker})
		}
		// A follower has committed records that the leader lacks. Take the partition offline, so that all replicas report
		// their logs. This happens only once, in the leader epoch in which the follower first noticed the conflict.
		if l.ConflictEpoch == int32(v.original.LeaderEpoch) && v.original.Leader != model.NoNode && v.elr && v.allReportLogs() {
			v.ISR = nil
		}
	}
}

// reportsLoss reports whether a replica reports lost records.
func (v *partitionUpdate) reportsLoss(n model.NodeID) bool {
	return slices.ContainsFunc(v.logs, func(l replicaLog) bool { return l.broker == n && l.LostRecords })
}

// lacksCommitted reports whether another replica has committed records that l lacks. If each of two logs lacks
// committed records that the other has, neither is preferred, and the ELR decides.
func (v *partitionUpdate) lacksCommitted(l replicaLog) bool {
	return slices.ContainsFunc(v.logs, func(other replicaLog) bool {
		return !l.containsPrefix(&other, other.HighWatermark) && other.containsPrefix(&l, l.HighWatermark)
	})
}

// registeredReplicas returns the replicas whose brokers are still in the cluster.
func (v *partitionUpdate) registeredReplicas() []model.NodeID {
	return slices.DeleteFunc(slices.Clone(v.Replicas), func(n model.NodeID) bool { return v.image.Broker(n) == nil })
}

// allReportLogs reports whether there are logs to compare: the partition has several replicas, and all their brokers
// send log reports. Kafka brokers and earlier Barnabas releases do not.
func (v *partitionUpdate) allReportLogs() bool {
	replicas := v.registeredReplicas()
	return v.reports != nil && len(replicas) > 1 &&
		!slices.ContainsFunc(replicas, func(n model.NodeID) bool { return !v.image.Broker(n).Supports(LogReportsVersion) })
}

// comparesLogs reports whether the next leader is chosen by the replicas' logs.
func (v *partitionUpdate) comparesLogs() bool {
	return (v.original.Leader == model.NoNode || len(v.ISR) == 0) && v.allReportLogs()
}

// electByLogs chooses the leader of an offline partition, or NoNode to keep waiting.
func (v *partitionUpdate) electByLogs() (leader model.NodeID, clean bool) {
	// A report is final only while there is no leader to append to the log.
	if v.original.Leader != model.NoNode || len(v.logs) == 0 || slices.ContainsFunc(v.logs, func(l replicaLog) bool { return l.lastEpoch() > v.LeaderEpoch }) {
		return model.NoNode, true
	}
	eligible := without(slices.Concat(v.ISR, v.ELR), v.lost)
	absent := slices.DeleteFunc(v.registeredReplicas(), v.hasReported)
	liveReported := !slices.ContainsFunc(absent, v.canLead)
	waited := v.requested || len(absent) == 0 || v.unclean && liveReported ||
		slices.ContainsFunc(v.logs, func(l replicaLog) bool { return v.reports.now.Sub(l.firstReportedAt) >= v.reports.wait })

	if best, ok := v.bestLog(func(l replicaLog) bool { return slices.Contains(eligible, l.broker) }); ok {
		// After a crash, a log that lost committed records at its end looks the same as one with a torn write. Only a
		// comparison with the other replicas shows the difference, so wait for them to return.
		verified := slices.ContainsFunc(v.logs, func(l replicaLog) bool { return l.Verified && slices.Contains(eligible, l.broker) })
		if !waited && (!verified || !liveReported) {
			return model.NoNode, true
		}
		if leader := v.longestExtension(best, eligible); leader != model.NoNode {
			return leader, true
		}
	}
	best, ok := v.bestLog(func(replicaLog) bool { return true })
	switch {
	case !ok || !waited:
	case v.unclean:
		if best, ok = v.bestLog(func(l replicaLog) bool { return v.canLead(l.broker) }); ok {
			return best.broker, false
		}
	case len(eligible) > 0 || !v.canLead(best.broker):
	case len(absent) == 0, // No better log exists anywhere.
		!v.synced && slices.ContainsFunc(v.LastKnownELR, v.hasReported): // The last known leader is back. Kafka waits for no other replica either.
		return best.broker, false
	}
	return model.NoNode, true
}

func (v *partitionUpdate) hasReported(n model.NodeID) bool {
	return slices.ContainsFunc(v.logs, func(l replicaLog) bool { return l.broker == n })
}

// bestLog returns the most complete log for which test returns true. The first replica wins a tie.
func (v *partitionUpdate) bestLog(test func(replicaLog) bool) (replicaLog, bool) {
	logs := slices.DeleteFunc(slices.Clone(v.logs), func(l replicaLog) bool { return l.isMissing() || !test(l) })
	if len(logs) == 0 {
		return replicaLog{}, false
	}
	if complete := slices.DeleteFunc(slices.Clone(logs), v.lacksCommitted); len(complete) > 0 {
		logs = complete
	}
	return slices.MaxFunc(logs, compareLogs), true
}

// longestExtension returns the live replica with the longest log that contains base, an eligible replica's log. Such
// a replica has every committed record, even if it is not in the ELR.
func (v *partitionUpdate) longestExtension(base replicaLog, eligible []model.NodeID) model.NodeID {
	best, ok := v.bestLog(func(l replicaLog) bool {
		// A replica outside the ISR and ELR qualifies only if its log is longer than base, or if base's replica cannot lead.
		// Its log must not start earlier than base, because it may then have missed a DeleteRecords request.
		gains := slices.Contains(eligible, l.broker) ||
			l.LogStartOffset >= base.LogStartOffset && (l.LogEndOffset > base.LogEndOffset || !v.canLead(base.broker))
		return gains && v.canLead(l.broker) && !l.LostRecords && l.containsPrefix(&base, base.LogEndOffset)
	})
	if !ok {
		return model.NoNode
	}
	return best.broker
}
