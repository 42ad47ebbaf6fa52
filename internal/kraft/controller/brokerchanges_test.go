package controller

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// leadership is a partition's leader and the replicas that could become leader.
type leadership struct {
	Leader       model.NodeID
	ISR, ELR     []model.NodeID
	LastKnownELR []model.NodeID
	Recovery     int8
}

func ids(list ...model.NodeID) []model.NodeID { return list }

// threeReplicas returns a cluster with one partition on three brokers and min.insync.replicas=2.
func threeReplicas(t *testing.T, configs ...string) *sessionCluster {
	t.Helper()
	l := newSessionCluster(t, 1, 2, 3)
	spec := topicOn(2, 3, 1)
	spec.Configs = []config.Override{{Name: minISR, Value: new("2")}}
	for i := 0; i < len(configs); i += 2 {
		spec.Configs = append(spec.Configs, config.Override{Name: configs[i], Value: &configs[i+1]})
	}
	if c := l.create(spec); c[0].Err != nil {
		t.Fatal(c[0].Err)
	}
	return l
}

func (l *sessionCluster) expectLeadership(what string, want leadership) {
	l.t.Helper()
	p := l.partition()
	if d := cmp.Diff(want, leadership{p.Leader, p.ISR, p.ELR, p.LastKnownELR, p.Recovery}); d != "" {
		l.t.Errorf("%s: %s", what, d)
	}
}

func (l *sessionCluster) fence(id model.NodeID) {
	l.t.Helper()
	b := *l.tracker.Image().Broker(id)
	b.Fenced = true
	l.apply(l.testCluster.rules.changeBrokers(l.tracker.Image(), &b))
}

// restart registers a new incarnation of a broker. If clean is set, the last one shut down cleanly.
func (l *sessionCluster) restart(id byte, clean bool, change ...func(*wire.BrokerRegistrationRequest)) {
	l.t.Helper()
	old, q := l.tracker.Image().Broker(model.NodeID(id)), registrationRequest(id)
	if q.IncarnationID = (model.UUID{id, byte(old.Epoch)}); clean {
		q.PreviousBrokerEpoch = old.Epoch
	}
	for _, c := range change {
		c(q)
	}
	if a := l.register(q, noSession); a.ErrorCode != 0 {
		l.t.Fatal(wire.ErrorCode(a.ErrorCode))
	}
}

// setISR sends the leader's AlterPartition request for an ISR.
func (l *sessionCluster) setISR(isr ...model.NodeID) {
	l.t.Helper()
	p := l.partition()
	if a := l.alter(p.Leader, p, isr...); a.ErrorCode != 0 {
		l.t.Fatal(wire.ErrorCode(a.ErrorCode))
	}
}

func (l *sessionCluster) alter(leader model.NodeID, p *metadata.Partition, isr ...model.NodeID) wire.AlterPartitionResponsePartitionData {
	l.t.Helper()
	image := l.tracker.Image()
	q := wire.NewAlterPartitionRequest()
	q.BrokerID, q.BrokerEpoch = int32(leader), image.Broker(leader).Epoch
	isrChange := wire.AlterPartitionRequestPartitionData{LeaderEpoch: int32(p.LeaderEpoch), PartitionEpoch: p.PartitionEpoch}
	for _, n := range isr {
		isrChange.NewIsrWithEpochs = append(isrChange.NewIsrWithEpochs, wire.AlterPartitionRequestBrokerState{BrokerID: int32(n), BrokerEpoch: image.Broker(n).Epoch})
	}
	q.Topics = []wire.AlterPartitionRequestTopicData{{TopicID: image.Topic("t").ID, Partitions: []wire.AlterPartitionRequestPartitionData{isrChange}}}
	records, resp := l.testCluster.rules.AlterPartition(image, q)
	l.apply(records)
	return resp.Topics[0].Partitions[0]
}

// Nothing is committed while the ISR is below min.insync.replicas. A replica that leaves the ISR in that state
// therefore stays eligible (KIP-966), unless it may have lost records.
func TestReplicaLeavingISRBelowMinimumStaysEligible(t *testing.T) {
	l := threeReplicas(t)
	l.expectLeadership("new", leadership{Leader: 2, ISR: ids(2, 3, 1)})
	l.fence(2)
	l.expectLeadership("one broker is down", leadership{Leader: 3, ISR: ids(3, 1)})
	l.fence(3)
	l.expectLeadership("two brokers are down", leadership{Leader: 1, ISR: ids(1), ELR: ids(3)})
	l.fence(1)
	l.expectLeadership("all brokers are down", leadership{Leader: -1, ELR: ids(3, 1), LastKnownELR: ids(1)})
	l.heartbeat(2)
	l.expectLeadership("a replica that lacks records is back", leadership{Leader: -1, ELR: ids(3, 1), LastKnownELR: ids(1)})
	l.restart(3, false)
	l.expectLeadership("3 may have lost records", leadership{Leader: -1, ELR: ids(1), LastKnownELR: ids(1)})
	l.heartbeat(3)
	l.restart(1, true)
	l.expectLeadership("1 lost nothing but is still fenced", leadership{Leader: -1, ELR: ids(1), LastKnownELR: ids(1)})
	l.heartbeat(1)
	l.expectLeadership("1 is back", leadership{Leader: 1, ISR: ids(1)})
	l.setISR(1, 3)
	l.setISR(1, 3, 2)
	l.expectLeadership("healed", leadership{Leader: 1, ISR: ids(1, 3, 2)})
}

// The partition state matches that of a three-node Kafka 4.4.0 cluster when a broker is killed, returns and shuts
// down cleanly. One partition has min.insync.replicas=3, and the other has its only replica on that broker.
func TestBrokerFailureMatchesKafka(t *testing.T) {
	three := func(l *sessionCluster) { l.testCluster.alter(configChange(topicNamed("t"), "min.insync.replicas=3")) }
	f := func(replicas []model.NodeID, prepare func(*sessionCluster), killed, registered, back, stopped leadership) {
		t.Helper()
		l := newSessionCluster(t, 1, 2, 3)
		l.create(topicOn(replicas...))
		prepare(l)
		l.fence(2)
		l.expectLeadership("killed", killed)
		l.restart(2, false)
		l.expectLeadership("registered", registered)
		l.heartbeat(2)
		if l.partition().Leader != 2 {
			l.setISR(1, 2, 3)
		}
		l.expectLeadership("back", back)
		l.heartbeat(2, wantShutDown)
		l.expectLeadership("stopped", stopped)
	}
	f(ids(2, 3, 1), three,
		leadership{Leader: 3, ISR: ids(3, 1), ELR: ids(2)},
		leadership{Leader: 3, ISR: ids(3, 1)},
		leadership{Leader: 3, ISR: ids(1, 2, 3)},
		leadership{Leader: 3, ISR: ids(1, 3), ELR: ids(2)})
	f(ids(2), func(*sessionCluster) {},
		leadership{Leader: -1, ELR: ids(2), LastKnownELR: ids(2)},
		leadership{Leader: -1, LastKnownELR: ids(2)},
		leadership{Leader: 2, ISR: ids(2), Recovery: recovering},
		leadership{Leader: -1, ELR: ids(2), LastKnownELR: ids(2), Recovery: recovering})
}

// If no replica with all committed records is left, the last known leader is elected. Another replica is elected
// only if the topic allows unclean elections. Both are marked as recovering.
func TestUncleanElection(t *testing.T) {
	l := threeReplicas(t, "unclean.leader.election.enable", "true")
	l.fence(2)
	l.fence(3)
	l.fence(1)
	l.heartbeat(2)
	l.expectLeadership("allowed", leadership{Leader: 2, ISR: ids(2), Recovery: recovering})

	l = threeReplicas(t)
	for _, id := range []byte{2, 3, 1} {
		l.fence(model.NodeID(id))
		l.restart(id, false)
	}
	l.expectLeadership("all replicas have lost records", leadership{Leader: -1, LastKnownELR: ids(1)})
	l.heartbeat(2)
	l.expectLeadership("not allowed", leadership{Leader: -1, LastKnownELR: ids(1)})
	l.heartbeat(1)
	l.expectLeadership("the last known leader", leadership{Leader: 1, ISR: ids(1), Recovery: recovering})
}

// A broker that syncs before it acknowledges loses nothing in a crash. A broker whose disk was replaced loses
// everything, however it stopped.
func TestRestartedBrokerStaysEligibleOnlyIfNothingIsLost(t *testing.T) {
	synced := func(q *wire.BrokerRegistrationRequest) {
		q.Features = append(q.Features, wire.BrokerRegistrationRequestFeature{Name: SyncedVersion, MaxSupportedVersion: 1})
	}
	f := func(what string, clean bool, before, after func(*wire.BrokerRegistrationRequest), elr []model.NodeID, configs ...string) {
		t.Helper()
		l := threeReplicas(t, configs...)
		l.fence(2)
		l.restart(3, true, before)
		l.expectLeadership(what, leadership{Leader: 1, ISR: ids(1), ELR: ids(3)})
		l.restart(3, clean, after)
		l.expectLeadership(what, leadership{Leader: 1, ISR: ids(1), ELR: elr})
	}
	same := func(*wire.BrokerRegistrationRequest) {}
	wiped := func(q *wire.BrokerRegistrationRequest) { q.LogDirs = []model.UUID{{33}} }
	f("clean shutdown", true, same, same, ids(3))
	f("crashed", false, same, same, nil)
	f("crashed, had synced", false, synced, synced, ids(3))
	f("restored from a backup, had synced", false, synced, same, nil)
	f("crashed, syncs from now on", false, same, synced, nil)
	f("crashed, had synced all but this topic", false, synced, synced, nil, "durability", "os")
	f("wiped", true, synced, wiped, nil)
	f("restored from a backup of an earlier clean shutdown", false, synced, func(q *wire.BrokerRegistrationRequest) { synced(q); q.PreviousBrokerEpoch = 1 }, nil)

	stopped := func(what string, clean bool, elr []model.NodeID, more ...model.UUID) {
		t.Helper()
		l := threeReplicas(t)
		l.restart(3, true, synced)
		l.heartbeat(3)
		l.setISR(2, 3, 1)
		l.fence(2)
		l.heartbeat(3, wantShutDown)
		l.restart(3, clean, synced, func(q *wire.BrokerRegistrationRequest) { q.LogDirs = append(q.LogDirs, more...) })
		l.expectLeadership(what, leadership{Leader: 1, ISR: ids(1), ELR: elr})
	}
	stopped("controlled shutdown completed", true, ids(3))
	stopped("controlled shutdown, then restored from a live backup", false, nil)
	stopped("controlled shutdown, then a disk was added", false, ids(3), model.UUID{33})
}

func TestAlterPartitionValidatesISRChanges(t *testing.T) {
	f := func(what string, want wire.ErrorCode, change func(*wire.AlterPartitionRequest, *wire.AlterPartitionRequestPartitionData)) {
		t.Helper()
		l := threeReplicas(t)
		l.fence(3)
		p, image := l.partition(), l.tracker.Image()
		member := func(n model.NodeID) wire.AlterPartitionRequestBrokerState {
			return wire.AlterPartitionRequestBrokerState{BrokerID: int32(n), BrokerEpoch: image.Broker(n).Epoch}
		}
		q := wire.NewAlterPartitionRequest()
		q.BrokerID, q.BrokerEpoch = 2, image.Broker(2).Epoch
		isrChange := wire.AlterPartitionRequestPartitionData{
			LeaderEpoch: int32(p.LeaderEpoch), PartitionEpoch: p.PartitionEpoch, NewIsrWithEpochs: []wire.AlterPartitionRequestBrokerState{member(2)},
		}
		q.Topics = []wire.AlterPartitionRequestTopicData{{TopicID: image.Topic("t").ID, Partitions: []wire.AlterPartitionRequestPartitionData{isrChange}}}
		change(q, &q.Topics[0].Partitions[0])
		records, resp := l.testCluster.rules.AlterPartition(image, q)
		got := wire.ErrorCode(resp.ErrorCode)
		if got == wire.None {
			got = wire.ErrorCode(resp.Topics[0].Partitions[len(resp.Topics[0].Partitions)-1].ErrorCode)
		}
		if got != want || (want == wire.None) != (len(records) > 0) && len(q.Topics[0].Partitions) == 1 {
			t.Errorf("%s: %v, want %v; %d records", what, got, want, len(records))
		}
	}
	type (
		request   = wire.AlterPartitionRequest
		isrChange = wire.AlterPartitionRequestPartitionData
		member    = wire.AlterPartitionRequestBrokerState
	)
	f("alone", wire.None, func(*request, *isrChange) {})
	f("request version 2", wire.None, func(_ *request, w *isrChange) { w.NewIsr, w.NewIsrWithEpochs = []int32{2}, nil })
	f("an old incarnation", wire.StaleBrokerEpoch, func(q *request, _ *isrChange) { q.BrokerEpoch-- })
	f("no such broker", wire.StaleBrokerEpoch, func(q *request, _ *isrChange) { q.BrokerID = 9 })
	f("no such topic", wire.UnknownTopicID, func(q *request, _ *isrChange) { q.Topics[0].TopicID = model.UUID{9} })
	f("no such partition", wire.UnknownTopicOrPartition, func(_ *request, w *isrChange) { w.PartitionIndex = 1 })
	f("stale leader epoch", wire.FencedLeaderEpoch, func(_ *request, w *isrChange) { w.LeaderEpoch-- })
	f("newer leader epoch", wire.NotController, func(_ *request, w *isrChange) { w.LeaderEpoch++ })
	f("newer partition epoch", wire.NotController, func(_ *request, w *isrChange) { w.PartitionEpoch++ })
	f("stale partition epoch", wire.InvalidUpdateVersion, func(_ *request, w *isrChange) { w.PartitionEpoch-- })
	f("ISR without the leader", wire.InvalidRequest, func(_ *request, w *isrChange) { w.NewIsrWithEpochs = []member{{BrokerID: 1, BrokerEpoch: -1}} })
	f("empty ISR", wire.InvalidRequest, func(_ *request, w *isrChange) { w.NewIsrWithEpochs = nil })
	f("duplicate ISR member", wire.InvalidRequest, func(_ *request, w *isrChange) { w.NewIsrWithEpochs = append(w.NewIsrWithEpochs, w.NewIsrWithEpochs...) })
	f("member is not a replica", wire.InvalidRequest, func(_ *request, w *isrChange) { w.NewIsrWithEpochs = append(w.NewIsrWithEpochs, member{BrokerID: 9}) })
	f("fenced", wire.IneligibleReplica, func(_ *request, w *isrChange) {
		w.NewIsrWithEpochs = append(w.NewIsrWithEpochs, member{BrokerID: 3, BrokerEpoch: -1})
	})
	f("restarted meanwhile", wire.IneligibleReplica, func(_ *request, w *isrChange) { w.NewIsrWithEpochs = append(w.NewIsrWithEpochs, member{BrokerID: 1}) })
	f("recovering without an unclean election", wire.InvalidRequest, func(_ *request, w *isrChange) { w.LeaderRecoveryState = recovering })
	f("unknown recovery state", wire.InvalidRequest, func(_ *request, w *isrChange) { w.LeaderRecoveryState = 2 })
	f("one partition twice", wire.InvalidRequest, func(q *request, w *isrChange) { q.Topics[0].Partitions = append(q.Topics[0].Partitions, *w) })
	first := threeReplicas(t).tracker.Image().Broker(1).Epoch // The broker epoch is the same in every case.
	f("not the leader", wire.InvalidRequest, func(q *request, _ *isrChange) { q.BrokerID, q.BrokerEpoch = 1, first })
}

// BenchmarkFence measures fencing a broker that leads a third of 10,000 partitions, which are unavailable meanwhile.
func BenchmarkFence(b *testing.B) {
	c := newCluster(b, 1, 2, 3)
	for i := range 100 {
		c.create(TopicSpec{Name: fmt.Sprint("t", i), Partitions: 100, Replication: 3})
	}
	image := c.tracker.Image()
	next := *image.Broker(2)
	next.Fenced = true
	for b.Loop() {
		if n := len(c.rules.changeBrokers(image, &next)); n != 10_001 {
			b.Fatal(n)
		}
	}
}

// A client may keep fetching from a dead follower, so with follower fetching the leader epoch is bumped to send it
// back to the leader. Without follower fetching, the epoch stays.
func TestFollowerFailureBumpsEpochWithFollowerFetching(t *testing.T) {
	f := func(more model.Epoch, configs ...string) {
		t.Helper()
		l := threeReplicas(t, configs...)
		before := l.partition().LeaderEpoch
		l.fence(1)
		p := l.partition()
		if p.Leader != 2 || p.LeaderEpoch != before+more {
			t.Errorf("%v: node %d leads in epoch %d, after %d", configs, p.Leader, p.LeaderEpoch, before)
		}
	}
	f(0)
	f(0, "replication.mode", "isr")
	f(1, "replication.mode", "chain")
}

// Disabling chain replication bumps the leader epoch, so that consumers stop fetching from the chain's tail and
// return to the leader. Otherwise they would not notice a later failure of the tail.
func TestDisablingChainModeBumpsEpoch(t *testing.T) {
	l := threeReplicas(t, "replication.mode", "chain")
	all := metadata.Resource{Type: metadata.ResourceBroker}
	f := func(more model.Epoch, of metadata.Resource, keys ...string) {
		t.Helper()
		before := l.partition()
		if err := l.testCluster.alter(configChange(of, keys...))[0]; err != nil {
			t.Fatal(err)
		}
		if p := l.partition(); p.Leader != before.Leader || p.LeaderEpoch != before.LeaderEpoch+more || len(p.ISR) != 3 {
			t.Errorf("%v: node %d leads in epoch %d, after %d, with ISR %v", keys, p.Leader, p.LeaderEpoch, before.LeaderEpoch, p.ISR)
		}
	}
	f(0, topicNamed("t"), "retention.ms=5")
	f(1, topicNamed("t"), "replication.mode=isr")
	f(0, topicNamed("t"), "replication.mode=chain")
	f(1, topicNamed("t"), "!replication.mode")
	f(0, all, "replication.mode=chain")
	f(0, topicNamed("t"), "replication.mode=chain") // The value does not change.
	f(0, all, "replication.mode=isr")
	f(1, topicNamed("t"), "!replication.mode")
}
