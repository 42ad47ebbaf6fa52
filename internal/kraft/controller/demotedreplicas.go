package controller

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/model"
)

// listDemoted sets [metadata.Partition.Demoted]. Package election derives the leader and the ISR from that list.
func (v *partitionUpdate) listDemoted(conditions map[model.NodeID]condition) {
	demoted := v.onDemotedBrokers()
	for _, n := range v.ISR {
		if cutFrom := conditions[n].cutFrom; len(cutFrom) > 0 && slices.Contains(demoted, n) {
			demoted = v.avoidCut(demoted, n, cutFrom)
		}
	}
	if nodehealth.KeepsLeader(v.original, conditions[v.Leader].farBehind) || v.hungLeaderAwaitsFollower() {
		demoted = without(demoted, []model.NodeID{v.Leader})
	}
	canCommit := !v.AwaitsElection() && len(v.ISR) >= min(v.minISR, v.ReplicationFactor())
	v.Demoted = slices.DeleteFunc(slices.Clone(v.Replicas), func(n model.NodeID) bool {
		if conditions[n].isGone && (canCommit || !slices.Contains(v.original.Demoted, n)) {
			return true // It would be out of the ISR without a demotion too.
		}
		return !slices.Contains(demoted, n) && !v.isRejoining(n, conditions[n])
	})
}

// hungLeaderAwaitsFollower reports whether a leader with a hung disk has to add a successor to its ISR first. It cannot learn
// of a new partition epoch, so any change of the partition would make its AlterPartition request fail.
func (v *partitionUpdate) hungLeaderAwaitsFollower() bool {
	return v.leader != nil && v.leader.Demotion.Cause == metadata.HungDisk && len(v.ISR) == 1 && len(v.Replicas) > 1 && !slices.Contains(v.original.Demoted, v.Leader)
}

// onDemotedBrokers returns the replicas that a partition should do without. If that would be all that it has or is moving
// to, it uses those that still work.
func (v *partitionUpdate) onDemotedBrokers() []model.NodeID {
	demoted := slices.DeleteFunc(slices.Clone(v.Replicas), func(n model.NodeID) bool { return !v.image.Broker(n).IsDemoted() })
	if len(without(without(v.Replicas, v.Removing), demoted)) > 0 {
		return demoted
	}
	return slices.DeleteFunc(demoted, func(n model.NodeID) bool { return v.image.Broker(n).Demotion.Cause < metadata.Unreachable })
}

// avoidCut adjusts the demoted replicas for an ISR member n that is cut off from some brokers. Those are poor leaders too: they
// may lack the records that n has appended, and can commit nothing while n is in the ISR.
func (v *partitionUpdate) avoidCut(demoted []model.NodeID, n model.NodeID, cutFrom []model.NodeID) []model.NodeID {
	others := without(v.ISR, demoted)
	mustStayInISR := len(others) < max(min(v.minISR, v.ReplicationFactor()), 2)
	switch hasBetterLeader := len(without(others, cutFrom)) > 0; {
	case hasBetterLeader && (n == v.Leader || mustStayInISR):
		return slices.Concat(demoted, cutFrom)
	case n == v.Leader && mustStayInISR: // An election would gain nothing.
		return without(demoted, []model.NodeID{n})
	}
	return demoted
}

// isRejoining reports whether a replica is still out of the ISR after a demotion, an outage or a stall. It stays listed,
// so that no replication throttle keeps it out.
func (v *partitionUpdate) isRejoining(n model.NodeID, c condition) bool {
	if slices.Contains(v.ISR, n) || slices.Contains(v.Adding, n) || v.image.Broker(n) == nil {
		return false
	}
	return slices.Contains(v.original.Demoted, n) || c.hasStalled && v.isThrottled()
}

func (v *partitionUpdate) isThrottled() bool {
	own := v.image.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: v.topic.Name})
	return own["leader.replication.throttled.replicas"] != "" || own["follower.replication.throttled.replicas"] != ""
}

// listFenced lists a replica in the update that takes it out of the ISR, so that the next controller knows that it is rejoining.
func (v *partitionUpdate) listFenced(fenced model.NodeID) {
	if len(v.Replicas) > 1 && slices.Contains(without(v.original.ISR, v.Adding), fenced) && v.isThrottled() {
		v.Demoted = slices.DeleteFunc(slices.Clone(v.Replicas), func(n model.NodeID) bool { return n != fenced && !slices.Contains(v.Demoted, n) })
	}
}

// unlistRejoined ends the demotion of a healthy broker's replica in the update that adds it to the ISR, so that it can be
// elected at once.
func (v *partitionUpdate) unlistRejoined() {
	v.Demoted = slices.DeleteFunc(slices.Clone(v.Demoted), func(n model.NodeID) bool {
		return slices.Contains(v.ISR, n) && !slices.Contains(v.original.ISR, n) && !v.image.Broker(n).IsDemoted()
	})
}

// trackFencing reports whether a broker has been fenced for a whole session timeout, in this incarnation and controller term.
func (s *session) trackFencing(b *metadata.Broker, sessionTimeout time.Duration, now time.Time) (isGone bool) {
	if !b.Fenced {
		s.fencedSince = time.Time{}
		return false
	}
	if s.fencedSince.IsZero() {
		s.fencedSince = now
	}
	return now.Sub(s.fencedSince) >= sessionTimeout
}
