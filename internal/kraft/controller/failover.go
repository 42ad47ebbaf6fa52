package controller

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/election"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// ability ranks what a replica could do as the leader.
type ability int

const (
	hangs ability = iota
	reads
	appends
	commits
)

// failover decides what the faults of running brokers mean for one partition.
type failover struct {
	*partitionUpdate
	rules      *Rules
	conditions map[model.NodeID]condition
}

// plan has the rule for replacing a leader that Kafka would keep: it computes the election, and accepts it only if the
// result is no worse. It reports whether the decision stands until the metadata or a condition changes.
func (f failover) plan() (isFinal bool) {
	leader, c := f.Leader, f.conditions[f.Leader]
	f.ISR = slices.DeleteFunc(slices.Clone(f.ISR), f.mustLeaveISR)
	f.Demoted = f.onDemotedBrokers()
	f.Demoted = f.withCutOffReplicas()
	if f.AwaitsElection() || slices.Contains(f.ISR, leader) && !slices.Contains(f.Demoted, leader) {
		return true
	}
	after, d := f.preview()
	present, next := f.abilityOf(leader, f.original.ISR), f.abilityOf(after.Leader, after.ISR)
	// A cut explains a short lag, but a hang does not: a stuck write keeps the followers from fetching the records before it.
	hasHung := c.IsHung || f.image.Broker(leader).Demotion.Cause == metadata.HungDisk
	losesRecords := c.hadItsTime && (d.Lag > election.MaxFailoverLag || d.Lag > 0 && hasHung)
	switch {
	case present == reads: // A full disk does not pass by itself.
	case len(f.original.ISR) == 1:
		return f.planWithoutFollowers()
	case after.Leader == leader, next <= present && next < commits, losesRecords && present == commits:
		f.keepLeaderInISR()
		f.Demoted = without(f.onDemotedBrokers(), []model.NodeID{leader})
		return !losesRecords
	case losesRecords && !c.HasLasted:
		f.keepLeaderInISR() // It goes on stepping down, so the wait also ends when a follower has caught up.
		f.reportWait(election.AwaitHandover)
		return false
	}
	f.handedOver = c.isOverdue && slices.Contains(f.Demoted, leader)
	return true
}

// planWithoutFollowers is for a leader that is alone in its ISR. If its disk hangs, it can usually still add a follower.
// Otherwise an ELR member replaces it, after it has had a session timeout for copying the acks=1 records.
func (f failover) planWithoutFollowers() (isFinal bool) {
	c := f.conditions[f.Leader]
	if !slices.Contains(f.original.Demoted, f.Leader) {
		f.Demoted = without(f.Demoted, f.ISR)
	}
	if !c.IsHung || len(f.Replicas) == 1 {
		return true
	}
	canSucceed := func(n model.NodeID) bool {
		return f.canLead(n) && !f.reports.isStarting(n) && f.abilityOf(n, nil) > reads
	}
	if c.HasLasted && c.isOverdue && slices.ContainsFunc(without(f.ELR, f.Unverified), canSucceed) {
		f.ISR = nil
	} else {
		f.reportWait(election.AwaitDisk)
	}
	return false
}

func (f failover) mustLeaveISR(n model.NodeID) bool {
	return f.conditions[n].isImpaired && f.rules.hasHealthierISRMember(f.image, f.original, n)
}

func (f failover) keepLeaderInISR() {
	f.ISR = slices.DeleteFunc(slices.Clone(f.original.ISR), func(n model.NodeID) bool { return n != f.Leader && f.mustLeaveISR(n) })
}

func (f failover) reportWait(why election.Reason) {
	if HasUnfitLeader(f.image, f.original) {
		f.report(election.Decision{Leader: f.Leader, Reason: why, Nodes: []model.NodeID{f.Leader}})
	}
}

// HasUnfitLeader reports whether a partition's leader is demoted as hung or unreachable.
func HasUnfitLeader(image *metadata.Image, p *metadata.Partition) bool {
	b := image.Broker(p.Leader)
	return b != nil && b.Demotion.Cause >= metadata.Unreachable
}

// preview returns what the update would come to without a handover.
func (f failover) preview() (election.Partition, election.Decision) {
	trial := *f.partitionUpdate
	trial.handedOver = true
	return trial.decide()
}

func (f failover) abilityOf(n model.NodeID, isr []model.NodeID) ability {
	switch c := f.conditions[n]; {
	case c.IsHung:
		return hangs
	case c.isImpaired && f.rules.impairmentOf(f.image, f.original, n) != writable:
		return reads
	case c.isUnreachable && len(c.CutFrom) == 0, f.isCutFromAny(n, isr): // The first accepts no connections at all.
		return appends
	}
	return commits
}

// isCutFromAny counts a link that has just been repaired only if it is the leader's, whose follower has yet to catch up.
func (f failover) isCutFromAny(n model.NodeID, others []model.NodeID) bool {
	isCut := func(a, b model.NodeID) bool {
		return (f.conditions[a].isUnreachable || a == f.Leader) && slices.Contains(f.conditions[a].CutFrom, b)
	}
	return slices.ContainsFunc(others, func(other model.NodeID) bool { return isCut(n, other) || isCut(other, n) })
}

// onDemotedBrokers returns the replicas that a partition should do without. If that would be all that it has or is moving
// to, it uses those that still work.
func (f failover) onDemotedBrokers() []model.NodeID {
	demoted := slices.DeleteFunc(slices.Clone(f.Replicas), func(n model.NodeID) bool { return !f.image.Broker(n).IsDemoted() })
	if len(without(without(f.Replicas, f.Removing), demoted)) > 0 {
		return demoted
	}
	return slices.DeleteFunc(demoted, func(n model.NodeID) bool { return f.image.Broker(n).Demotion.Cause < metadata.Unreachable })
}

// withCutOffReplicas adds those to the demoted replicas that could not take over from the leader, or not commit afterwards,
// provided that another one could. The leader chooses its successor from the same list.
func (f failover) withCutOffReplicas() []model.NodeID {
	if !slices.ContainsFunc(f.ISR, func(n model.NodeID) bool { return f.isCutFromAny(n, f.ISR) }) {
		return f.Demoted
	}
	after, _ := f.preview()
	needed := append(slices.Clone(after.ISR), f.Leader)
	poor := slices.DeleteFunc(slices.Clone(f.Replicas), func(n model.NodeID) bool {
		return !slices.Contains(f.Demoted, n) && !f.isCutFromAny(n, needed)
	})
	if len(without(f.ISR, poor)) == 0 {
		return f.Demoted
	}
	return poor
}
