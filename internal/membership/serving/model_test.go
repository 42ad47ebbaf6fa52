package serving

import (
	"fmt"
	"iter"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// The model runs a leader's State against the controller's nodehealth.Judge, through every schedule of one or two faults
// from the lists below. After each message it checks that a replaced leader serves no LatestRead and no LeaderWrite. At the
// election it checks how many acknowledged records the successor lacks.
//
// The intended exceptions are:
//   - A CommittedRead, such as ListOffsets, may be behind the successor's.
//   - Without leases, acks=1 loses records as it does on Kafka.
//   - A leader does not wait for a follower that alone is cut off. If there is no other, and the leader then loses its session
//     or its disk, that follower is elected as on Kafka.

type faultKind string

const (
	cutFromAll        faultKind = "cut from all"
	cutFromController faultKind = "cut from the controller"
	cutFromFollower   faultKind = "cut from a follower"
	receivesNothing   faultKind = "receives nothing"
	acceptsNothing    faultKind = "accepts no connections"
	paused            faultKind = "paused"
	hungDisk          faultKind = "hung disk"
	fullDisk          faultKind = "full disk"
	lateMetadata      faultKind = "late metadata"
	demotedByHand     faultKind = "demoted by hand"
	noController      faultKind = "controller election"
)

type fault struct {
	Kind        faultKind
	From, Lasts time.Duration
}

type schedule struct {
	ISR        []model.NodeID
	UsesLeases bool
	Faults     []fault
}

func (s schedule) includes(kinds ...faultKind) bool {
	return slices.ContainsFunc(s.Faults, func(f fault) bool { return slices.Contains(kinds, f.Kind) })
}

func faultLists() (all [][]fault) {
	kinds := []faultKind{
		cutFromAll, cutFromController, cutFromFollower, receivesNothing, acceptsNothing, paused, hungDisk, fullDisk, lateMetadata, demotedByHand, noController,
	}
	for _, kind := range kinds {
		for _, ticks := range []time.Duration{2, 7, 8, 9, 10, 11, 12, 17, 18, 19, 20, 36, 48} { // Most are near one or two leases.
			all = append(all, []fault{{kind, time.Second, ticks * tick}}, []fault{{kind, time.Second + tick, ticks * tick}})
		}
	}
	for _, first := range kinds {
		for _, second := range kinds {
			for _, lasts := range []time.Duration{3 * time.Second, 12 * time.Second} {
				for _, later := range []time.Duration{tick, 2 * time.Second, 3*time.Second + tick} {
					all = append(all, []fault{{first, time.Second, lasts}, {second, time.Second + later, lasts}})
				}
			}
		}
	}
	return all
}

// counterexamples yields the violations of a model that mutate has changed.
func counterexamples(t *testing.T, mutate func(*world)) iter.Seq[string] {
	return func(yield func(string) bool) {
		three, two := []model.NodeID{leader, controller, other}, []model.NodeID{leader, other}
		for _, faults := range faultLists() {
			for _, s := range []schedule{{three, true, faults}, {two, true, faults}, {two, false, faults}} {
				w := newWorld(t, s)
				mutate(w)
				if w.run(); w.violation != "" && !yield(fmt.Sprintf("%v: %s", s, w.violation)) {
					return
				}
			}
		}
	}
}

func TestReplacedLeaderAnswersNothingStale(t *testing.T) {
	for violation := range counterexamples(t, func(*world) {}) {
		t.Error(violation)
	}
}

func TestEveryServingRuleIsNeeded(t *testing.T) {
	f := func(name string, mutate func(*world)) {
		for violation := range counterexamples(t, mutate) {
			t.Logf("without %s: %s", name, violation)
			return
		}
		t.Errorf("the model does not need %s", name)
	}
	for r := leaseExpires; r <= acksNeedWitness; r++ {
		f(fmt.Sprint("rule ", r), func(w *world) { w.state.disabled = r })
	}
	f("the whole depth of reports", func(w *world) { w.reportDepth = ReportDepth - 1 })
}

func TestFaultsOfOthersDelayNoAcknowledgement(t *testing.T) {
	for _, isr := range [][]model.NodeID{{leader, controller, other}, {leader, other}} {
		for _, f := range []fault{{cutFromFollower, time.Second, 2 * time.Second}, {noController, time.Second, time.Second}} {
			w := newWorld(t, schedule{isr, true, []fault{f}})
			if w.run(); len(w.acknowledged) != w.logEnd {
				t.Errorf("%v: %d of %d records are acknowledged at once", w.schedule, len(w.acknowledged), w.logEnd)
			}
		}
	}
}
