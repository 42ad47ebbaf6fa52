package controller

import (
	"fmt"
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
		// The leader may lack committed records that a follower has. Take the partition offline, so that all replicas report
		// their logs. This happens only once, in the leader epoch in which a replica first noticed the conflict.
		if l.ConflictEpoch == int32(v.original.LeaderEpoch) && v.original.Leader != model.NoNode && v.elr && v.allReportLogs() {
			v.ISR = nil
		}
	}
}

// reportsLoss reports whether a replica refuses to lead because records are lost or wait for a repair.
func (v *partitionUpdate) reportsLoss(n model.NodeID) bool {
	return slices.ContainsFunc(v.logs, func(l replicaLog) bool { return l.broker == n && (l.LostRecords || l.Repairing) })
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

// electByLogs chooses the leader of an offline partition, or decides to keep waiting.
func (v *partitionUpdate) electByLogs() choice {
	// A report is final only while there is no leader to append to the log.
	if v.original.Leader != model.NoNode || len(v.logs) == 0 {
		return wait("no replica has reported its log yet")
	}
	if slices.ContainsFunc(v.logs, func(l replicaLog) bool { return l.lastEpoch() > v.LeaderEpoch }) {
		return wait("a replica has records of a later leader epoch than the metadata")
	}
	eligible := without(slices.Concat(v.ISR, v.ELR), v.lost)
	absent := slices.DeleteFunc(v.registeredReplicas(), v.hasReported)
	liveReported := !slices.ContainsFunc(absent, v.canLead)
	waited := v.requested || len(absent) == 0 || v.unclean && liveReported ||
		slices.ContainsFunc(v.logs, func(l replicaLog) bool { return v.reports.now.Sub(l.firstReportedAt) >= v.reports.wait })
	isEligible := func(l replicaLog) bool { return slices.Contains(eligible, l.broker) }
	// After a crash, a log that lost committed records at its end looks the same as one with a torn write. Only a
	// comparison with the other replicas shows the difference, so wait for them to return.
	verified := slices.ContainsFunc(v.logs, func(l replicaLog) bool { return l.Verified && l.isSure() && isEligible(l) })
	if !waited && (!verified || !liveReported) {
		return wait("the logs of nodes %v have not been reported yet", absent)
	}
	c := v.electEligible(eligible)
	if c.leader != model.NoNode || !waited {
		return c
	}
	best, ok := v.bestLog(func(replicaLog) bool { return true })
	switch {
	case !ok:
		return wait("no replica that has reported has a log")
	case v.unclean:
		if best, ok = v.bestLog(func(l replicaLog) bool { return v.canLead(l.broker) }); ok {
			return choice{best.broker, false, "it has the best log of the live replicas, and an unclean election was allowed"}
		}
	case len(eligible) > 0:
	case !v.canLead(best.broker) || best.Repairing:
		return wait("no replica is known to be complete, and node %d, which has the best log, is down or damaged", best.broker)
	case len(absent) == 0:
		return choice{best.broker, false, "no replica is known to be complete, and no better log exists"}
	case !v.synced && slices.ContainsFunc(v.LastKnownELR, v.hasReported): // Kafka waits for no other replica either.
		return choice{best.broker, false, "no replica is known to be complete, and the last leader is back"}
	default:
		return wait("no replica is known to be complete, and nodes %v may have a better log", absent)
	}
	return c
}

// electEligible chooses a leader that has every committed record. An unsure replica leads only if no sure one can exist.
func (v *partitionUpdate) electEligible(eligible []model.NodeID) choice {
	isEligible := func(l replicaLog) bool { return slices.Contains(eligible, l.broker) }
	base, isSure := v.bestLog(func(l replicaLog) bool { return isEligible(l) && l.isSure() })
	reason := "its log has every committed record"
	absent := slices.DeleteFunc(slices.Clone(eligible), v.hasReported)
	// A disk that lost its last writes looks like one that lost power before them. So a crashed replica commits nothing
	// until a second eligible one has confirmed its log. Below min.insync.replicas it can serve reads meanwhile.
	if isSure && !base.Verified && len(absent) > 0 && len(absent) == len(eligible)-1 && !v.unclean {
		unconfirmed := fmt.Sprintf("node %d has crashed, and only nodes %v can confirm that its log is complete", base.broker, absent)
		// Any other leader would take the crashed replica into its ISR, and the two would commit.
		if min(v.minISR, v.ReplicationFactor()) <= 1 || v.longestExtension(base, eligible) != base.broker {
			return wait("%s", unconfirmed)
		}
		reason = unconfirmed + "; the ISR cannot grow until one of them returns, or unclean.leader.election.enable is set"
	}
	if !isSure {
		var ok bool
		switch base, ok = v.bestLog(isEligible); {
		case !ok:
			return wait("nodes %v, which have every committed record, have not reported their logs", eligible)
		case len(absent) > 0:
			return wait("node %d is unsure of its log (%s), and nodes %v may have an intact one", base.broker, base.doubt(), absent)
		}
		reason = fmt.Sprintf("no eligible replica is sure of its log, and this log contains the best one, that of node %d (%s)", base.broker, base.doubt())
	}
	if leader := v.longestExtension(base, eligible); leader != model.NoNode {
		return choice{leader, true, reason}
	}
	if base.Repairing {
		return wait("node %d has the best log, and waits for a repair from another replica", base.broker)
	}
	return wait("node %d has the best log, and cannot lead", base.broker)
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
			l.LogStartOffset >= base.LogStartOffset && (l.LogEndOffset > base.LogEndOffset || !v.canLead(base.broker) || !base.isSure())
		usable := v.canLead(l.broker) && !v.reportsLoss(l.broker) && (l.isSure() || !base.isSure())
		return gains && usable && l.containsPrefix(&base, base.LogEndOffset)
	})
	if !ok {
		return model.NoNode
	}
	return best.broker
}
