package serving

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/model"
)

// observations is what the checks remember of a run.
type observations struct {
	violation  string
	replacedAt Instant
	// isReplacedAsInKafka says that an unclean election has replaced the only eligible replica after its session.
	isReplacedAsInKafka bool
	wasFenced           bool // Until then, the followers fetch other partitions from a replaced leader.
	// inSyncAtHang is the ISR at the time when the controller could first know that the leader's disk is blocked.
	inSyncAtHang []model.NodeID
	// waited is for how long each partition has had a failed leader, although a successor and a controller were available.
	waited [idle + 1]time.Duration
}

func (w *world) fail(what ...any) {
	w.violation = cmp.Or(w.violation, fmt.Sprint(fmt.Sprint(what...), " at ", (w.now-start).Truncate(tick)))
}

func (w *world) check() {
	switch {
	case w.replacedAt == 0:
	case w.isReplacedAsInKafka:
	case w.serves(Question{Kind: LatestRead, Age: w.now - w.replacedAt}):
		w.fail("a stale read")
	case w.UsesLeases && w.serves(Question{Kind: LeaderWrite}):
		w.fail("an acknowledgement of a replaced leader")
	}
}

// checkElection judges the busy partition's first successor that can lead.
func (w *world) checkElection() {
	next := w.partition(busy).Leader
	w.wasFenced = w.tracker.Image().Broker(leader).Fenced || w.wasFenced && next != leader
	if next == leader {
		w.replacedAt = 0
	}
	if w.replacedAt != 0 || !w.isAvailable(next) {
		return
	}
	w.now++
	w.replacedAt = w.now
	w.isReplacedAsInKafka = w.Unclean && len(w.known.ISR)+len(w.known.ELR) == 1 && !w.judge.HasSession(leader, w.clock())
	end := w.nodes[next].logEnd
	if end < w.committed && !(w.Unclean && w.hasLastingFault()) {
		w.fail("lost committed records")
	}
	hasBetter := slices.ContainsFunc(w.partition(busy).ISR, func(id model.NodeID) bool { return w.isAvailable(id) && w.nodes[id].logEnd > end+w.lossLimit() })
	if lost := len(w.acknowledgedAfter(end)); lost > w.lossLimit() && w.UsesLeases && (hasBetter || !w.hasLastingFault()) {
		w.fail(lost, " lost records")
	}
}

func (w *world) isAvailable(follower model.NodeID) bool {
	return follower == active || follower == other && !w.has(followerCutFromAll)
}

func (w *world) lossLimit() (records int) {
	if w.includes(cutFromAll, cutFromController, receivesNothing, acceptsNothing, paused) {
		records = 1 + int(ContactWindow/tick) // One record is on its way when the fault begins.
	}
	if len(w.Faults) > 1 && w.includes(cutFromFollower, refusesFollower, followerCutFromAll, firstOutrun, allOutrun) {
		records += 4 // A successor may lag by this much without a wait.
	}
	return records
}

// hasLastingFault reports whether the leader's fault has lasted for a session, or is not one that passes.
func (w *world) hasLastingFault() bool {
	return !w.judge.HasSession(leader, w.clock()) || w.has(fullDisk) || slices.ContainsFunc(w.Faults, func(f fault) bool {
		return (f.Kind == hungDisk || f.Kind == acceptsNothing) && min(w.now-start-f.From, f.Lasts) >= sessionTimeout-tick
	})
}

// hasSuccessor reports whether a follower is available that is known to have the committed records, or should be.
func (w *world) hasSuccessor(p *metadata.Partition) bool {
	return slices.ContainsFunc(slices.Concat(p.ISR, p.ELR, w.inSyncAtHang), w.isAvailable)
}

// checkWaits checks that a partition waits only for its own records, and not for long.
func (w *world) checkWaits() {
	if w.blocked == nodehealth.PingInterval {
		w.inSyncAtHang = w.partition(idle).ISR
	}
	for index, p := range w.topic().Partitions {
		isStuck := (p.Leader == leader || p.Leader == model.NoNode) && w.has(hungDisk, cutFromAll, paused)
		if w.waited[index] += tick; !isStuck || !w.UsesLeases || w.judge == nil || !w.hasSuccessor(p) {
			w.waited[index] = 0
		}
		limit := 12 * time.Second
		// The controller trusts no lease if two of three brokers are late, and does not hear of a hang across a cut.
		if index == idle && !w.includes(followerCutFromAll, cutFromController) {
			limit = 6 * time.Second
		}
		if w.waited[index] > limit {
			w.fail("a long wait of partition ", index)
		}
	}
	if len(w.Faults) == 1 && w.has(hungDisk) && w.waited[busy] > w.waited[idle] {
		w.fail("a wait for records that were acknowledged as the disk was about to count as hung")
	}
	if len(w.Faults) == 1 && len(w.ISR) == 2 && w.has(cutFromFollower, refusesFollower, cutFromController) && w.partition(busy).LeaderEpoch > 0 && !w.hasLastingFault() {
		w.fail("an election that gains nothing")
	}
}
