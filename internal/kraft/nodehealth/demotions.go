package nodehealth

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// faultMemory is how long a broker keeps its cause although it shows a lesser one, so that a fault near a limit writes few records.
	faultMemory = 5 * time.Second
	// relapseMemory is how long after its return a broker's next demotion counts as a relapse.
	relapseMemory = time.Hour
	// maxCount is the number of demotions after which the healthy period grows no more.
	maxCount = 7
)

// HealthyPeriod returns for how long a degraded broker must show no fault before it leads again. A demoted broker has less
// work and so looks healthier than it is, which only a relapse reveals.
func HealthyPeriod(count int16) time.Duration {
	return 30 * time.Second << (min(max(count, 1), maxCount) - 1)
}

// rejoinPeriod returns for how long a degraded broker must show no fault before it may rejoin the ISRs. It is short, because
// the partitions lack a replica meanwhile. It grows with relapses, each of which delays commits until it is detected.
func rejoinPeriod(count int16) time.Duration {
	if count <= 1 {
		return lasting
	}
	return HealthyPeriod(count) / 6
}

// HandoverTime returns how long a demoted leader waits for a follower to catch up before it is replaced anyway.
func HandoverTime(cause metadata.DemotionCause) time.Duration {
	switch cause {
	case metadata.HungDisk: // It would never learn that it is to hand over.
		return 0
	case metadata.Unreachable:
		return 2 * time.Second
	}
	return 10 * time.Second
}

// Policy holds the settings for demotions. The zero value demotes no broker.
type Policy struct {
	// Automatic is node.health.enable, and Manual is cluster.demoted.
	Automatic bool
	Manual    []int32
}

// Verdict is the demotion that a broker should have.
type Verdict struct {
	Node model.NodeID
	metadata.Demotion
}

// Demotions returns the verdicts whose causes differ from those in the latest image that the Judge has seen.
func (j *Judge) Demotions(policy Policy, now time.Time) (changes []Verdict) {
	all := slices.SortedFunc(maps.Values(j.nodes), func(a, b *node) int { return cmp.Compare(a.broker.ID, b.broker.ID) })
	var found faults
	if policy.Automatic {
		found = j.degraded(all, now)
	}
	for _, n := range all {
		was, f := n.broker.Demotion, found[n]
		if f.cause <= metadata.Recovering && slices.Contains(policy.Manual, int32(n.broker.ID)) {
			f = fault{cause: metadata.Manual}
		}
		if f.cause != metadata.Unreachable && f.cause != metadata.Recovering {
			n.CutFrom = nil
		}
		if f.cause == was.Cause {
			continue
		}
		next := metadata.Demotion{Cause: f.cause, Evidence: f.evidence, Count: was.Count, SinceMillis: now.UnixMilli()}
		if !n.isDegraded() && now.Sub(time.UnixMilli(was.SinceMillis)) > relapseMemory {
			next.Count = 0
		}
		if was.Cause <= metadata.Recovering && f.cause > metadata.Recovering {
			next.Count = min(next.Count+1, maxCount)
		}
		changes = append(changes, Verdict{n.broker.ID, next})
	}
	return changes
}

// degraded returns the brokers that are to be demoted for a present or past fault.
func (j *Judge) degraded(all []*node, now time.Time) faults {
	live := slices.DeleteFunc(slices.Clone(all), func(n *node) bool { return n.broker.Fenced || n.isDown || n.IsStopping })
	heard := slices.DeleteFunc(slices.Clone(live), func(n *node) bool { return now.Sub(n.reportedAt) >= Lease(j.SessionTimeout) })
	if 2*len(heard) <= len(live) { // The controller is new, or has been paused.
		heard = nil
	}
	found := faults{}
	for _, n := range heard {
		found.addDiskFaults(n, heard)
	}
	j.addLinkFaults(found, heard, now)
	isPointless := mostDisksAreSlow(heard)
	var worst *node
	for _, n := range all {
		n.remember(found, slices.Contains(heard, n), now)
		if isPointless && found[n].cause < metadata.Unreachable {
			delete(found, n)
		}
		if _, isFaulty := found[n]; isFaulty && (worst == nil || cmp.Or(
			compareBools(slices.Contains(live, n), slices.Contains(live, worst)),
			cmp.Compare(found[n].cause, found[worst].cause), compareBools(n.isDegraded(), worst.isDegraded()),
		) > 0) {
			worst = n
		}
	}
	maps.DeleteFunc(found, func(n *node, _ fault) bool { return !shareRack(n.broker, worst.broker) })
	return found
}

// remember keeps a degraded broker in found until it has completed its healthy period.
func (n *node) remember(found faults, isHeard bool, now time.Time) {
	was := n.broker.Demotion
	_, isFaulty := found[n]
	// A sync that has yet to return may be the next hang, so it keeps the broker out of the ISRs.
	if isFaulty || !isHeard || n.worstDisk().Hung || was.Cause > metadata.Recovering && n.isBlocked() {
		n.faultyAt = now
	}
	switch healthyFor := now.Sub(n.faultyAt); {
	case !n.isDegraded():
	case isFaulty && now.Sub(time.UnixMilli(was.SinceMillis)).Abs() >= faultMemory:
	case healthyFor < rejoinPeriod(was.Count):
		found.add(n, was.Cause, "%s", was.Evidence)
	case healthyFor < HealthyPeriod(was.Count):
		found.add(n, metadata.Recovering, "%s", was.Evidence)
	}
}
