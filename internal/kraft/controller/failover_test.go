package controller

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// faultyBroker is what the controller knows of a broker.
type faultyBroker struct {
	nodehealth.Condition
	cause               metadata.DemotionCause
	lag                 time.Duration
	fenced, hasReturned bool
}

// failoverCase is a partition that broker 1 leads. The lists have one digit for each broker.
type failoverCase struct {
	replicas, isr, elr string
	minISR             int
	seconds            int // For how long the controller has known of the faults.
}

func digits(list string) (ids []int32) {
	for _, digit := range list {
		ids = append(ids, digit-'0')
	}
	return ids
}

// outcome describes the leader, the ISR, the demoted replicas and what was reported.
func (c failoverCase) outcome(t *testing.T, given ...faultyBroker) string {
	var brokers [5]faultyBroker
	copy(brokers[1:], given)
	now, tracker, settings, reported := time.Unix(1e9, 0), metadata.NewTracker(metadata.Empty()), new(config.Broker), LeaderDecision{}
	settings.Topic.MinISR = c.minISR
	rules := Rules{
		Effective: func(*metadata.Image) *config.Broker { return settings }, Logs: NewLogReports(sessionTimeout),
		Condition: func(n model.NodeID) nodehealth.Condition { return brokers[n].Condition },
		Lags: func(model.NodeID, int32) nodehealth.Lags {
			return nodehealth.Lags{2: brokers[2].lag, 3: brokers[3].lag}
		},
		OnLeaderDecision: func(d LeaderDecision) { reported = d },
	}
	records := []metadata.Record{
		{Message: &wire.FeatureLevelRecord{Name: ELRVersion, FeatureLevel: 1}},
		{Message: &wire.TopicRecord{Name: "t", TopicID: model.UUID{1}}},
		{Message: &wire.PartitionRecord{TopicID: model.UUID{1}, Leader: 1, Replicas: digits(c.replicas), Isr: digits(c.isr), EligibleLeaderReplicas: digits(c.elr)}},
	}
	for id, b := range brokers {
		m := &wire.RegisterBrokerRecord{BrokerID: int32(id), Fenced: b.fenced, Demotion: metadata.Demotion{Cause: b.cause, SinceMillis: now.UnixMilli()}.Wire()}
		for _, name := range []string{HandoverVersion, LogReportsVersion} {
			feature := wire.Extend(&m.Features)
			feature.Name, feature.MaxSupportedVersion = name, 1
		}
		if records = append(records, metadata.Record{Message: m}); b.hasReturned {
			rules.Logs.Registered(model.NodeID(id), now)
		}
	}
	liveness := NewLiveness(rules)
	for step := range 4 * (c.seconds + 1) {
		if _, err := tracker.Apply(tracker.Image().End(), records); err != nil {
			t.Fatal(err)
		}
		records = liveness.ApplyHealth(tracker.Image(), func(model.NodeID) bool { return true }, now.Add(time.Duration(step/4)*time.Second))
	}
	p := tracker.Image().Topic("t").Partitions[0]
	words := []string{fmt.Sprint(p.Leader, p.ISR, p.Demoted)}
	for i, applies := range []bool{p.SteppingDown, reported.AwaitsLeader, reported.Lag > 0, len(records) > 0} {
		if applies {
			words = append(words, []string{"steps down", "waits", "loses", "is unstable"}[i])
		}
	}
	return strings.Join(words, " ")
}

func TestFailoverIsNoWorseThanStaying(t *testing.T) {
	f := func(name, want string, c failoverCase, brokers ...faultyBroker) {
		t.Helper()
		if got := c.outcome(t, brokers...); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	type broker = faultyBroker
	lasting := func(b broker) broker { b.HasLasted = true; return b }
	cut := func(cause metadata.DemotionCause, from ...model.NodeID) broker {
		return broker{cause: cause, Condition: nodehealth.Condition{CutFrom: from}}
	}
	well, lagging, slow := broker{}, broker{lag: time.Second}, broker{cause: metadata.SlowDisk}
	hung := broker{cause: metadata.HungDisk, Condition: nodehealth.Condition{IsHung: true}}
	stalled := broker{Condition: nodehealth.Condition{IsHung: true, Stalled: true}}
	full := broker{Condition: nodehealth.Condition{Full: []model.UUID{{1}}}}
	three, two := failoverCase{"123", "123", "", 2, 11}, failoverCase{"12", "12", "", 2, 11}

	f("hung", "3 [2 3] [1]", three, hung, lagging)
	f("hung, and all lag", "1 [1 2 3] [1] steps down waits", three, hung, lagging, lagging)
	f("hung, and one batch is stuck", "1 [1 2] [1] steps down waits", two, hung, broker{lag: time.Millisecond})
	f("no longer hung, but it is not fetched yet", "1 [1 2] []", two, broker{cause: metadata.HungDisk}, broker{lag: time.Millisecond})
	f("stalled, and one batch is stuck", "1 [1 2] []", two, stalled, broker{lag: time.Millisecond})
	f("a closed port explains a short lag", "2 [1 2] [1] loses", two, cut(metadata.Unreachable), broker{lag: time.Second / 2})
	f("hung for a session", "2 [2 3] [1] loses", three, lasting(hung), lagging, lagging)
	f("hung, as its follower is", "1 [1 2] []", two, hung, broker{Condition: hung.Condition})
	f("stalled", "2 [2] []", two, stalled)
	f("stalled, with a full follower", "2 [2] []", two, stalled, full)
	f("stalled, with a full follower and a lagging one", "1 [1 2] []", three, stalled, lagging, full)
	f("full", "2 [2] [] loses", two, full, lagging)
	f("slow", "2 [2 3] [1]", three, slow)
	f("slow, with time to hand over", "1 [1 2] [1] steps down", failoverCase{"12", "12", "", 2, 5}, slow, lagging)
	f("slow, and all lag", "1 [1 2] []", two, slow, lagging)
	f("all are slow", "1 [1 2] []", two, slow, slow)
	f("all in the ISR are slow", "1 [1 2] [2]", failoverCase{"123", "12", "", 2, 11}, slow, slow)

	f("a closed port", "2 [1 2] [1]", two, cut(metadata.Unreachable))
	f("a closed port, and all lag", "1 [1 2] [1] steps down waits", two, cut(metadata.Unreachable), lagging)
	f("cut from another broker, and all lag", "1 [1 2] []", two, cut(metadata.Unreachable, 4), lagging)
	f("cut from the only follower", "1 [1 2] []", two, cut(metadata.Unreachable, 2))
	f("cut from it until just now", "1 [1 2] []", two, cut(metadata.Recovering, 2))
	f("cut from the first follower", "3 [2 3] [1]", three, cut(metadata.Unreachable, 2))
	f("cut from both followers", "2 [2 3] [1]", three, cut(metadata.Unreachable, 2, 3))
	f("a follower is cut from a replica outside the ISR", "1 [1 2] [2]", failoverCase{"123", "12", "", 2, 11}, well, cut(metadata.Unreachable, 3))
	f("cut from both, which lag", "1 [1 2 3] [1] steps down waits", three, cut(metadata.Unreachable, 2, 3), lagging, lagging)
	f("a spare follower is cut off", "1 [1 3] [2]", three, well, cut(metadata.Unreachable, 1))
	f("a follower was cut off", "1 [1 2 3] [2]", three, well, cut(metadata.Recovering, 1))
	f("a needed follower is cut off", "1 [1 2 3] [1 2] steps down", failoverCase{"123", "123", "", 3, 11}, well, cut(metadata.Unreachable, 1))
	f("the leader is cut off, and needed", "3 [1 2 3] [1 2]", failoverCase{"123", "123", "", 3, 11}, cut(metadata.Unreachable, 2))
	f("the only follower is cut off", "1 [1 2] [2]", two, cut(metadata.Manual), cut(metadata.Unreachable, 1))
	f("the second follower is slow", "4 [2 4] [1 3]", failoverCase{"1234", "1234", "", 2, 11}, cut(metadata.Unreachable, 2), well, slow)

	alone := failoverCase{"12", "1", "2", 2, 1}
	f("alone and slow", "1 [1] []", alone, slow)
	f("alone and unreachable", "1 [1] []", alone, lasting(cut(metadata.Unreachable)))
	f("alone and hung", "1 [1] [] waits", alone, hung)
	f("alone and hung for a session", "-1 [] [1]", alone, lasting(hung))
	f("alone and stalled, but it may have a lease", "1 [1] []", alone, lasting(stalled))
	f("alone and hung, but not demoted", "1 [1] []", alone, broker{Condition: lasting(hung).Condition})
	f("the ELR member is down", "1 [1] [] waits", alone, lasting(hung), broker{fenced: true})
	f("the ELR member may yet catch up", "1 [1] [] waits", alone, lasting(hung), broker{hasReturned: true})
	f("the ELR member is full", "1 [1] [] waits", alone, lasting(hung), full)
	f("the only replica", "1 [1] []", failoverCase{"1", "1", "", 1, 1}, lasting(hung))
}
