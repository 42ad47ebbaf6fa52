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

// isRejoining reports whether a replica is still out of the ISR after a demotion or a lost lease. It stays listed, so that no
// replication throttle keeps it out. After a lost lease, that is worth a record only if the topic has a throttle.
func (v *partitionUpdate) isRejoining(n model.NodeID, c condition) bool {
	if slices.Contains(v.ISR, n) || slices.Contains(v.Adding, n) || v.image.Broker(n) == nil {
		return false
	}
	own := v.image.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: v.topic.Name})
	isThrottled := own["leader.replication.throttled.replicas"] != "" || own["follower.replication.throttled.replicas"] != ""
	return slices.Contains(v.original.Demoted, n) || c.isBack && isThrottled
}

// unlistRejoined ends the demotion of a healthy broker's replica in the update that adds it to the ISR, so that it can be
// elected at once.
func (v *partitionUpdate) unlistRejoined() {
	v.Demoted = slices.DeleteFunc(slices.Clone(v.Demoted), func(n model.NodeID) bool {
		return slices.Contains(v.ISR, n) && !slices.Contains(v.original.ISR, n) && !v.image.Broker(n).IsDemoted()
	})
}

// fencingHistory tells a broker's short absences from its long ones, within one incarnation and one controller term.
type fencingHistory struct {
	fencedSince time.Time
	wasUnfenced bool
	// isBack stays set until [Liveness.ApplyHealth] has visited all partitions.
	isBack bool
}

func (h *fencingHistory) noteIfFenced(b *metadata.Broker, now time.Time) {
	if b.Fenced && h.fencedSince.IsZero() {
		h.fencedSince = now
	}
}

// trackFencing records a broker's state, and returns the fields of its [condition].
func (h *fencingHistory) trackFencing(b *metadata.Broker, sessionTimeout time.Duration, now time.Time) (isGone, isBack bool) {
	h.noteIfFenced(b, now)
	isRecent := now.Sub(h.fencedSince) < sessionTimeout
	if b.Fenced {
		return !isRecent, false
	}
	*h = fencingHistory{wasUnfenced: true, isBack: h.isBack || h.wasUnfenced && isRecent}
	return false, h.isBack
}
