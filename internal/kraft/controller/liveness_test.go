package controller

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const sessionTimeout = 9 * time.Second

// sessionCluster is a cluster whose brokers register and send heartbeats. Node 1 is the controller.
type sessionCluster struct {
	*testCluster
	now time.Time
	*controllerTerm
}

// controllerTerm connects the state machines of a controller term, as package active does.
type controllerTerm struct {
	*Liveness
	*nodehealth.Judge
}

func newTerm(r Rules, image *metadata.Image, self model.NodeID, now time.Time) *controllerTerm {
	o := nodehealth.Options{Self: self, SessionTimeout: sessionTimeout, HeartbeatInterval: 2 * time.Second}
	return &controllerTerm{NewLiveness(r), nodehealth.NewJudge(o, image, now)}
}

func (c *controllerTerm) Heartbeat(image *metadata.Image, q *wire.BrokerHeartbeatRequest, now time.Time) ([]metadata.Record, *wire.BrokerHeartbeatResponse) {
	c.Judge.Heartbeat(image, q, now)
	return c.Liveness.Heartbeat(image, q, now)
}

func (c *controllerTerm) Expire(image *metadata.Image, now time.Time) []metadata.Record {
	rules := c.rules
	rules.Silent = func(id model.NodeID) bool { return c.IsFailing(id, now) }
	return rules.Fence(image, c.Down(image, nodehealth.Policy{}, now))
}

func newSessionCluster(t *testing.T, brokers ...byte) *sessionCluster {
	t.Helper()
	l := &sessionCluster{testCluster: newCluster(t), now: time.Unix(1e9, 0)}
	l.testCluster.rules.Place = func(model.Partition) model.UUID { return model.UUID{1} }
	l.controllerTerm = newTerm(l.testCluster.rules, l.tracker.Image(), 1, l.now)
	for _, id := range brokers {
		l.register(registrationRequest(id), noSession)
		l.heartbeat(model.NodeID(id))
	}
	return l
}

// heartbeat sends the heartbeat of a broker that is caught up and wants to be unfenced, unless change modifies it.
func (l *sessionCluster) heartbeat(id model.NodeID, change ...func(*wire.BrokerHeartbeatRequest)) *wire.BrokerHeartbeatResponse {
	l.t.Helper()
	image := l.tracker.Image()
	q := wire.NewBrokerHeartbeatRequest()
	q.BrokerID, q.BrokerEpoch, q.CurrentMetadataOffset = int32(id), image.Broker(id).Epoch, int64(image.End())-1
	for _, c := range change {
		c(q)
	}
	records, resp := l.Heartbeat(image, q, l.now)
	l.apply(records)
	l.Track(l.tracker.Image(), l.now)
	return resp
}

func (l *sessionCluster) advance(d time.Duration) {
	l.t.Helper()
	l.now = l.now.Add(d)
	l.apply(l.Expire(l.tracker.Image(), l.now))
}

// liveBrokers returns the brokers that are neither fenced nor shutting down.
func (l *sessionCluster) liveBrokers() (ids []model.NodeID) {
	for _, b := range l.tracker.Image().Live() {
		ids = append(ids, b.ID)
	}
	return ids
}

func wantShutDown(q *wire.BrokerHeartbeatRequest) { q.WantShutDown = true }

func topicOn(nodes ...model.NodeID) TopicSpec {
	return TopicSpec{Name: "t", Partitions: -1, Replication: -1, Assignment: []ReplicaAssignment{{0, nodes}}}
}

func (c *testCluster) partition() *metadata.Partition {
	return c.tracker.Image().Topic("t").Partitions[0]
}

func TestHeartbeatControlsBrokerFencing(t *testing.T) {
	l := newSessionCluster(t)
	l.register(registrationRequest(1), noSession)
	f := func(what string, got, want *wire.BrokerHeartbeatResponse, live ...model.NodeID) {
		t.Helper()
		if d := cmp.Diff(want, got); d != "" || !cmp.Equal(l.liveBrokers(), live) {
			t.Errorf("%s: %s; live brokers: %v", what, d, l.liveBrokers())
		}
	}
	f("has not seen its registration", l.heartbeat(1, func(q *wire.BrokerHeartbeatRequest) { q.CurrentMetadataOffset = q.BrokerEpoch - 1 }),
		&wire.BrokerHeartbeatResponse{IsFenced: true})
	f("wants to stay fenced", l.heartbeat(1, func(q *wire.BrokerHeartbeatRequest) { q.WantFence = true }), &wire.BrokerHeartbeatResponse{IsFenced: true, IsCaughtUp: true})
	f("serves", l.heartbeat(1), &wire.BrokerHeartbeatResponse{IsCaughtUp: true}, 1)
	f("an old incarnation", l.heartbeat(1, func(q *wire.BrokerHeartbeatRequest) { q.BrokerEpoch-- }),
		&wire.BrokerHeartbeatResponse{ErrorCode: int16(wire.StaleBrokerEpoch), IsFenced: true}, 1)
	f("unknown", l.heartbeat(1, func(q *wire.BrokerHeartbeatRequest) { q.BrokerID = 7 }),
		&wire.BrokerHeartbeatResponse{ErrorCode: int16(wire.StaleBrokerEpoch), IsFenced: true}, 1)
	end := l.tracker.Image().End()
	f("stays unfenced", l.heartbeat(1), &wire.BrokerHeartbeatResponse{IsCaughtUp: true}, 1)
	if l.tracker.Image().End() != end {
		t.Error("a heartbeat that changes nothing was written")
	}
	f("lost all directories", l.heartbeat(1, func(q *wire.BrokerHeartbeatRequest) { q.OfflineLogDirs = []model.UUID{{1}} }),
		&wire.BrokerHeartbeatResponse{IsCaughtUp: true, IsFenced: true})
}

// A broker without heartbeats is fenced exactly when its session expires. The controller's own node never is.
func TestSessionExpiryFencesBroker(t *testing.T) {
	l := newSessionCluster(t, 1, 2, 3)
	l.create(topicOn(2, 3, 1))
	if got := l.Deadline(l.now); !got.Equal(l.now.Add(sessionTimeout)) {
		t.Errorf("deadline %v", got.Sub(l.now))
	}
	l.advance(sessionTimeout / 2)
	l.heartbeat(3)
	l.advance(sessionTimeout/2 - 1)
	if !cmp.Equal(l.liveBrokers(), []model.NodeID{1, 2, 3}) || !l.HasSession(2, l.now) {
		t.Errorf("too early: %v", l.liveBrokers())
	}
	l.advance(1)
	if !cmp.Equal(l.liveBrokers(), []model.NodeID{1, 3}) {
		t.Errorf("live brokers: %v", l.liveBrokers())
	}
	if p := l.partition(); p.Leader != 3 || p.LeaderEpoch != 1 || !cmp.Equal(p.ISR, []model.NodeID{3, 1}) {
		t.Errorf("%+v", p)
	}
	l.heartbeat(2)
	if !cmp.Equal(l.liveBrokers(), []model.NodeID{1, 2, 3}) {
		t.Errorf("back: %v", l.liveBrokers())
	}
}

// If the fencing records could not be written, fencing is retried after a short delay.
func TestFencingIsRetried(t *testing.T) {
	l := newSessionCluster(t, 1, 2)
	l.now = l.now.Add(sessionTimeout)
	for range 2 {
		if len(l.Expire(l.tracker.Image(), l.now)) != 1 || !l.Deadline(l.now).After(l.now) {
			t.Fatalf("deadline %v", l.Deadline(l.now).Sub(l.now))
		}
		l.now = l.Deadline(l.now)
	}
}

// A new controller has received no heartbeats, and neither has one that was paused. Both wait a full session timeout
// before they fence a broker.
func TestNewControllerWaitsFullSession(t *testing.T) {
	l := newSessionCluster(t, 1, 2)
	l.now = l.now.Add(time.Hour)
	l.controllerTerm = newTerm(l.testCluster.rules, l.tracker.Image(), 1, l.now)
	f := func(what string, after time.Duration, live ...model.NodeID) {
		t.Helper()
		if l.advance(after); !cmp.Equal(l.liveBrokers(), live) {
			t.Errorf("%s: live brokers: %v", what, l.liveBrokers())
		}
	}
	f("new", sessionTimeout-1, 1, 2)
	f("slept", time.Hour, 1, 2)
	f("awake", sessionTimeout-1, 1, 2)
	f("silence", 1, 1)
}

// A broker in controlled shutdown hands off its leadership, and may stop once all other brokers have seen that.
func TestControlledShutdownHandsOffLeadership(t *testing.T) {
	l := newSessionCluster(t, 1, 2, 3)
	l.create(topicOn(2, 3, 1))
	f := func(what string, stop bool, leader model.NodeID) {
		t.Helper()
		if a := l.heartbeat(2, wantShutDown); a.ShouldShutDown != stop || a.IsFenced != stop || l.partition().Leader != leader {
			t.Errorf("%s: %+v, leader %d", what, a, l.partition().Leader)
		}
	}
	f("leads", false, 3)
	f("no broker has seen the handoff", false, 3)
	l.heartbeat(1)
	f("3 has not seen the handoff", false, 3)
	l.heartbeat(3)
	f("all brokers have seen the handoff", true, 3)
	if p := l.partition(); !cmp.Equal(p.ISR, []model.NodeID{3, 1}) || !cmp.Equal(l.liveBrokers(), []model.NodeID{1, 3}) {
		t.Errorf("%+v; live brokers: %v", p, l.liveBrokers())
	}
	f("repeated request", true, 3)
}

// In a rolling restart, each broker's shutdown waits for the previous broker. If all brokers stop, none waits.
func TestRollingRestartWaitsForPreviousBroker(t *testing.T) {
	l := threeReplicas(t)
	stop := func(id model.NodeID) bool {
		l.heartbeat(id, wantShutDown)
		for _, b := range l.tracker.Image().Live() {
			l.heartbeat(b.ID)
		}
		return l.heartbeat(id, wantShutDown).ShouldShutDown
	}
	if !stop(2) {
		t.Error("the first broker has to wait")
	}
	l.restart(2, true)
	l.heartbeat(2)
	if stop(3) || !slices.Equal(l.partition().ISR, ids(3, 1)) {
		t.Errorf("the second broker does not wait for the first: %+v", l.partition())
	}
	l.setISR(3, 1, 2)
	if !stop(3) {
		t.Error("the second broker has to wait although the first is back")
	}
	if !stop(2) || !stop(1) {
		t.Error("the last broker to stop has to wait")
	}
}

// restartDirect restarts a broker as one that other nodes reach without a proxy.
func (l *sessionCluster) restartDirect(id model.NodeID) {
	l.t.Helper()
	q := registrationRequest(byte(id))
	q.IncarnationID[1]++
	q.Features = append(q.Features, wire.BrokerRegistrationRequestFeature{Name: nodehealth.DirectVersion, MaxSupportedVersion: 1})
	l.register(q, noSession)
	l.heartbeat(id)
}

// A broker is declared dead before its session expires only if the evidence is complete.
func TestCrashDetectionNeedsCompleteEvidence(t *testing.T) {
	type event func(l *sessionCluster)
	hangup := func(l *sessionCluster) { l.Disconnected(2, l.tracker.Image().Broker(2).Epoch) }
	refused := func(l *sessionCluster) { l.Probed(2, l.tracker.Image().Broker(2).Epoch, true, l.now) }
	f := func(what string, dead bool, events ...event) {
		t.Helper()
		l := newSessionCluster(t, 1, 2, 3, 4)
		for _, id := range ids(2, 4) {
			l.restartDirect(id)
		}
		for _, e := range events {
			e(l)
		}
		if dead != l.Deadline(l.now).Equal(l.now) {
			t.Errorf("%s: deadline in %v", what, l.Deadline(l.now).Sub(l.now))
		}
		l.advance(0)
		if got := l.tracker.Image().Broker(2).Fenced; got != dead {
			t.Errorf("%s: fenced %v", what, got)
		}
	}
	f("crashed", true, hangup, refused, refused)
	f("there may be a proxy", false, func(l *sessionCluster) {
		l.register(registrationRequest(2), noSession)
		l.heartbeat(2)
	}, hangup, refused, refused)
	f("it accepted a connection in between", false, hangup, refused, func(l *sessionCluster) {
		l.Probed(2, l.tracker.Image().Broker(2).Epoch, false, l.now)
	}, refused)
	f("still connected", false, refused, refused)
	f("refused once", false, hangup, refused)
	f("a heartbeat came since", false, hangup, refused, func(l *sessionCluster) { l.heartbeat(2) }, refused)
	f("it is shutting down", false, func(l *sessionCluster) {
		l.create(topicOn(2, 3, 1))
		l.heartbeat(2, wantShutDown)
	}, hangup, refused, refused)
	f("an old incarnation", false, hangup, refused, func(l *sessionCluster) { l.Probed(2, 0, true, l.now) })
	f("the second crash within a session timeout", false, func(l *sessionCluster) {
		epoch := l.tracker.Image().Broker(4).Epoch
		l.Disconnected(4, epoch)
		for range 2 {
			l.Probed(4, epoch, true, l.now)
		}
		l.advance(0)
	}, hangup, refused, refused)
}

// A silent broker gets more time only while most of the brokers that are heard are late.
func TestLateHeartbeatsExtendSessions(t *testing.T) {
	const interval, slow = 2 * time.Second, 6 * time.Second
	// Each broker with an entry in every sends heartbeats. All others stop at the start.
	f := func(what string, every map[model.NodeID]time.Duration, earliest, latest time.Duration) {
		t.Helper()
		l := newSessionCluster(t, 1, 2, 3, 4, 5)
		for elapsed := time.Duration(0); elapsed < 2*time.Minute; elapsed += time.Second {
			for id, gap := range every {
				if elapsed%gap == 0 { // The heartbeat arrives, but a busy controller never processes it.
					l.Arrived(id, l.tracker.Image().Broker(id).Epoch, l.now)
				}
			}
			if l.advance(time.Second); l.tracker.Image().Broker(5).Fenced {
				if took := elapsed + time.Second; took < earliest || took > latest || len(l.liveBrokers()) != len(every) {
					t.Errorf("%s: fenced after %v; live brokers: %v", what, took, l.liveBrokers())
				}
				return
			}
		}
		t.Errorf("%s: never fenced", what)
	}
	f("all are punctual", map[model.NodeID]time.Duration{1: interval, 2: interval, 3: interval, 4: interval}, sessionTimeout, sessionTimeout)
	f("most are silent", map[model.NodeID]time.Duration{1: interval, 2: interval}, sessionTimeout, sessionTimeout)
	f("half are late", map[model.NodeID]time.Duration{1: interval, 2: interval, 3: slow, 4: slow}, sessionTimeout, sessionTimeout)
	f("most are late", map[model.NodeID]time.Duration{1: interval, 2: slow, 3: slow, 4: slow}, 2*sessionTimeout, 4*sessionTimeout)
}

func TestCrashIsDetectedWhileHeartbeatsAreLate(t *testing.T) {
	l := newSessionCluster(t, 1, 2, 3, 4)
	l.restartDirect(2)
	for range 3 {
		for _, id := range ids(1, 3, 4) {
			l.Arrived(id, l.tracker.Image().Broker(id).Epoch, l.now)
		}
		l.advance(sessionTimeout / 2)
	}
	if got := l.TakeExtensions(); len(got) != 1 || got[0].Node != 2 || len(l.liveBrokers()) != 4 {
		t.Fatalf("extended %v; live brokers: %v", got, l.liveBrokers())
	}
	epoch := l.tracker.Image().Broker(2).Epoch
	l.Disconnected(2, epoch)
	if len(l.Suspects(l.tracker.Image(), l.now)) != 1 {
		t.Error("the broker is not probed")
	}
	for range 2 {
		l.Probed(2, epoch, true, l.now)
	}
	if l.advance(0); !l.tracker.Image().Broker(2).Fenced {
		t.Error("the crashed broker is not fenced")
	}
}
