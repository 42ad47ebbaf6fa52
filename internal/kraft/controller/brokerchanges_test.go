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
type standing struct {
	Leader   model.NodeID
	ISR, ELR []model.NodeID
	Last     []model.NodeID
	Recovery int8
}

func ids(list ...model.NodeID) []model.NodeID { return list }

// threeReplicas returns a cluster with one partition on three brokers and min.insync.replicas=2.
func threeCopies(t *testing.T, configs ...string) *lives {
	t.Helper()
	l := newLives(t, 1, 2, 3)
	spec := on(2, 3, 1)
	spec.Configs = []config.Override{{Name: minISR, Value: new("2")}}
	for i := 0; i < len(configs); i += 2 {
		spec.Configs = append(spec.Configs, config.Override{Name: configs[i], Value: &configs[i+1]})
	}
	if c := l.create(spec); c[0].Err != nil {
		t.Fatal(c[0].Err)
	}
	return l
}

func (l *lives) stand(what string, want standing) {
	l.t.Helper()
	p := l.partition()
	if d := cmp.Diff(want, standing{p.Leader, p.ISR, p.ELR, p.LastKnownELR, p.Recovery}); d != "" {
		l.t.Errorf("%s: %s", what, d)
	}
}

func (l *lives) fence(id model.NodeID) {
	l.t.Helper()
	b := *l.track.Image().Broker(id)
	b.Fenced = true
	l.apply(l.cluster.rules.amend(l.track.Image(), &b))
}

// restart registers a new incarnation of a broker. If clean is set, the last one shut down cleanly.
func (l *lives) restart(id byte, clean bool, change ...func(*wire.BrokerRegistrationRequest)) {
	l.t.Helper()
	old, q := l.track.Image().Broker(model.NodeID(id)), broker(id)
	if q.IncarnationID = (model.UUID{id, byte(old.Epoch)}); clean {
		q.PreviousBrokerEpoch = old.Epoch
	}
	for _, c := range change {
		c(q)
	}
	if a := l.register(q, nobody); a.ErrorCode != 0 {
		l.t.Fatal(wire.ErrorCode(a.ErrorCode))
	}
}

// setISR sends the leader's AlterPartition request for an ISR.
func (l *lives) join(isr ...model.NodeID) {
	l.t.Helper()
	p := l.partition()
	if a := l.alter(p.Leader, p, isr...); a.ErrorCode != 0 {
		l.t.Fatal(wire.ErrorCode(a.ErrorCode))
	}
}

func (l *lives) alter(leader model.NodeID, p *metadata.Partition, isr ...model.NodeID) wire.AlterPartitionResponsePartitionData {
	l.t.Helper()
	image := l.track.Image()
	q := wire.NewAlterPartitionRequest()
	q.BrokerID, q.BrokerEpoch = int32(leader), image.Broker(leader).Epoch
	wish := wire.AlterPartitionRequestPartitionData{LeaderEpoch: int32(p.LeaderEpoch), PartitionEpoch: p.PartitionEpoch}
	for _, n := range isr {
		wish.NewIsrWithEpochs = append(wish.NewIsrWithEpochs, wire.AlterPartitionRequestBrokerState{BrokerID: int32(n), BrokerEpoch: image.Broker(n).Epoch})
	}
	q.Topics = []wire.AlterPartitionRequestTopicData{{TopicID: image.Topic("t").ID, Partitions: []wire.AlterPartitionRequestPartitionData{wish}}}
	records, answer := l.cluster.rules.AlterPartition(image, q)
	l.apply(records)
	return answer.Topics[0].Partitions[0]
}

// Nothing is committed below min.insync.replicas, so a replica that leaves the ISR then stays eligible (KIP-966),
// unless it may have lost records.
func TestEligibleLeaders(t *testing.T) {
	l := threeCopies(t)
	l.stand("new", standing{Leader: 2, ISR: ids(2, 3, 1)})
	l.fence(2)
	l.stand("one broker is down", standing{Leader: 3, ISR: ids(3, 1)})
	l.fence(3)
	l.stand("two brokers are down", standing{Leader: 1, ISR: ids(1), ELR: ids(3)})
	l.fence(1)
	l.stand("all brokers are down", standing{Leader: -1, ELR: ids(3, 1), Last: ids(1)})
	l.beat(2)
	l.stand("a replica that lacks records is back", standing{Leader: -1, ELR: ids(3, 1), Last: ids(1)})
	l.restart(3, false)
	l.stand("3 may have lost records", standing{Leader: -1, ELR: ids(1), Last: ids(1)})
	l.beat(3)
	l.restart(1, true)
	l.stand("1 lost nothing but is still fenced", standing{Leader: -1, ELR: ids(1), Last: ids(1)})
	l.beat(1)
	l.stand("1 is back", standing{Leader: 1, ISR: ids(1)})
	l.join(1, 3)
	l.join(1, 3, 2)
	l.stand("healed", standing{Leader: 1, ISR: ids(1, 3, 2)})
}

// The partition state matches that of a three-node Kafka 4.4.0 cluster when a broker is killed, returns and shuts
// down cleanly. One partition has min.insync.replicas=3, and the other has its only replica on that broker.
func TestAsKafka(t *testing.T) {
	three := func(l *lives) { l.cluster.alter(configChange(topicNamed("t"), "min.insync.replicas=3")) }
	f := func(copies []model.NodeID, prepare func(*lives), killed, registered, back, stopped standing) {
		t.Helper()
		l := newLives(t, 1, 2, 3)
		l.create(on(copies...))
		prepare(l)
		l.fence(2)
		l.stand("killed", killed)
		l.restart(2, false)
		l.stand("registered", registered)
		l.beat(2)
		if l.partition().Leader != 2 {
			l.join(1, 2, 3)
		}
		l.stand("back", back)
		l.beat(2, wantShutDown)
		l.stand("stopped", stopped)
	}
	f(ids(2, 3, 1), three,
		standing{Leader: 3, ISR: ids(3, 1), ELR: ids(2)},
		standing{Leader: 3, ISR: ids(3, 1)},
		standing{Leader: 3, ISR: ids(1, 2, 3)},
		standing{Leader: 3, ISR: ids(1, 3), ELR: ids(2)})
	f(ids(2), func(*lives) {},
		standing{Leader: -1, ELR: ids(2), Last: ids(2)},
		standing{Leader: -1, Last: ids(2)},
		standing{Leader: 2, ISR: ids(2), Recovery: recovering},
		standing{Leader: -1, ELR: ids(2), Last: ids(2), Recovery: recovering})
}

// If no replica with all committed records is left, the last known leader is elected. Another replica is elected
// only if the topic allows unclean elections. Both are marked as recovering.
func TestUncleanElection(t *testing.T) {
	l := threeCopies(t, "unclean.leader.election.enable", "true")
	l.fence(2)
	l.fence(3)
	l.fence(1)
	l.beat(2)
	l.stand("allowed", standing{Leader: 2, ISR: ids(2), Recovery: recovering})

	l = threeCopies(t)
	for _, id := range []byte{2, 3, 1} {
		l.fence(model.NodeID(id))
		l.restart(id, false)
	}
	l.stand("all replicas have lost records", standing{Leader: -1, Last: ids(1)})
	l.beat(2)
	l.stand("not allowed", standing{Leader: -1, Last: ids(1)})
	l.beat(1)
	l.stand("the last known leader", standing{Leader: 1, ISR: ids(1), Recovery: recovering})
}

// A broker that syncs before it acknowledges loses nothing in a crash. A broker whose disk was replaced loses
// everything, however it stopped.
func TestCrash(t *testing.T) {
	synced := func(q *wire.BrokerRegistrationRequest) {
		q.Features = append(q.Features, wire.BrokerRegistrationRequestFeature{Name: SyncedVersion, MaxSupportedVersion: 1})
	}
	f := func(what string, clean bool, before, after func(*wire.BrokerRegistrationRequest), elr []model.NodeID, configs ...string) {
		t.Helper()
		l := threeCopies(t, configs...)
		l.fence(2)
		l.restart(3, true, before)
		l.stand(what, standing{Leader: 1, ISR: ids(1), ELR: ids(3)})
		l.restart(3, clean, after)
		l.stand(what, standing{Leader: 1, ISR: ids(1), ELR: elr})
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
		l := threeCopies(t)
		l.restart(3, true, synced)
		l.beat(3)
		l.join(2, 3, 1)
		l.fence(2)
		l.beat(3, wantShutDown)
		l.restart(3, clean, synced, func(q *wire.BrokerRegistrationRequest) { q.LogDirs = append(q.LogDirs, more...) })
		l.stand(what, standing{Leader: 1, ISR: ids(1), ELR: elr})
	}
	stopped("controlled shutdown completed", true, ids(3))
	stopped("controlled shutdown, then restored from a live backup", false, nil)
	stopped("controlled shutdown, then a disk was added", false, ids(3), model.UUID{33})
}

func TestAlterPartition(t *testing.T) {
	f := func(what string, want wire.ErrorCode, change func(*wire.AlterPartitionRequest, *wire.AlterPartitionRequestPartitionData)) {
		t.Helper()
		l := threeCopies(t)
		l.fence(3)
		p, image := l.partition(), l.track.Image()
		member := func(n model.NodeID) wire.AlterPartitionRequestBrokerState {
			return wire.AlterPartitionRequestBrokerState{BrokerID: int32(n), BrokerEpoch: image.Broker(n).Epoch}
		}
		q := wire.NewAlterPartitionRequest()
		q.BrokerID, q.BrokerEpoch = 2, image.Broker(2).Epoch
		wish := wire.AlterPartitionRequestPartitionData{
			LeaderEpoch: int32(p.LeaderEpoch), PartitionEpoch: p.PartitionEpoch, NewIsrWithEpochs: []wire.AlterPartitionRequestBrokerState{member(2)},
		}
		q.Topics = []wire.AlterPartitionRequestTopicData{{TopicID: image.Topic("t").ID, Partitions: []wire.AlterPartitionRequestPartitionData{wish}}}
		change(q, &q.Topics[0].Partitions[0])
		records, answer := l.cluster.rules.AlterPartition(image, q)
		got := wire.ErrorCode(answer.ErrorCode)
		if got == wire.None {
			got = wire.ErrorCode(answer.Topics[0].Partitions[len(answer.Topics[0].Partitions)-1].ErrorCode)
		}
		if got != want || (want == wire.None) != (len(records) > 0) && len(q.Topics[0].Partitions) == 1 {
			t.Errorf("%s: %v, want %v; %d records", what, got, want, len(records))
		}
	}
	type (
		request = wire.AlterPartitionRequest
		wish    = wire.AlterPartitionRequestPartitionData
		member  = wire.AlterPartitionRequestBrokerState
	)
	f("alone", wire.None, func(*request, *wish) {})
	f("request version 2", wire.None, func(_ *request, w *wish) { w.NewIsr, w.NewIsrWithEpochs = []int32{2}, nil })
	f("an old incarnation", wire.StaleBrokerEpoch, func(q *request, _ *wish) { q.BrokerEpoch-- })
	f("no such broker", wire.StaleBrokerEpoch, func(q *request, _ *wish) { q.BrokerID = 9 })
	f("no such topic", wire.UnknownTopicID, func(q *request, _ *wish) { q.Topics[0].TopicID = model.UUID{9} })
	f("no such partition", wire.UnknownTopicOrPartition, func(_ *request, w *wish) { w.PartitionIndex = 1 })
	f("stale leader epoch", wire.FencedLeaderEpoch, func(_ *request, w *wish) { w.LeaderEpoch-- })
	f("newer leader epoch", wire.NotController, func(_ *request, w *wish) { w.LeaderEpoch++ })
	f("newer partition epoch", wire.NotController, func(_ *request, w *wish) { w.PartitionEpoch++ })
	f("stale partition epoch", wire.InvalidUpdateVersion, func(_ *request, w *wish) { w.PartitionEpoch-- })
	f("ISR without the leader", wire.InvalidRequest, func(_ *request, w *wish) { w.NewIsrWithEpochs = []member{{BrokerID: 1, BrokerEpoch: -1}} })
	f("nobody", wire.InvalidRequest, func(_ *request, w *wish) { w.NewIsrWithEpochs = nil })
	f("duplicate ISR member", wire.InvalidRequest, func(_ *request, w *wish) { w.NewIsrWithEpochs = append(w.NewIsrWithEpochs, w.NewIsrWithEpochs...) })
	f("member is not a replica", wire.InvalidRequest, func(_ *request, w *wish) { w.NewIsrWithEpochs = append(w.NewIsrWithEpochs, member{BrokerID: 9}) })
	f("fenced", wire.IneligibleReplica, func(_ *request, w *wish) {
		w.NewIsrWithEpochs = append(w.NewIsrWithEpochs, member{BrokerID: 3, BrokerEpoch: -1})
	})
	f("restarted meanwhile", wire.IneligibleReplica, func(_ *request, w *wish) { w.NewIsrWithEpochs = append(w.NewIsrWithEpochs, member{BrokerID: 1}) })
	f("recovering without an unclean election", wire.InvalidRequest, func(_ *request, w *wish) { w.LeaderRecoveryState = recovering })
	f("unknown recovery state", wire.InvalidRequest, func(_ *request, w *wish) { w.LeaderRecoveryState = 2 })
	f("one partition twice", wire.InvalidRequest, func(q *request, w *wish) { q.Topics[0].Partitions = append(q.Topics[0].Partitions, *w) })
	first := threeCopies(t).track.Image().Broker(1).Epoch // It is the same in every case.
	f("not the leader", wire.InvalidRequest, func(q *request, _ *wish) { q.BrokerID, q.BrokerEpoch = 1, first })
}

// BenchmarkFence measures fencing a broker that leads a third of 10,000 partitions, which are unavailable meanwhile.
func BenchmarkFence(b *testing.B) {
	c := newCluster(b, 1, 2, 3)
	for i := range 100 {
		c.create(TopicSpec{Name: fmt.Sprint("t", i), Partitions: 100, Replication: 3})
	}
	image := c.track.Image()
	next := *image.Broker(2)
	next.Fenced = true
	for b.Loop() {
		if n := len(c.rules.amend(image, &next)); n != 10_001 {
			b.Fatal(n)
		}
	}
}

// A client may keep fetching from a dead follower, so with follower fetching the leader epoch is bumped to send it
// back to the leader. Without follower fetching, the epoch stays.
func TestReadersOfTheDead(t *testing.T) {
	f := func(more model.Epoch, configs ...string) {
		t.Helper()
		l := threeCopies(t, configs...)
		was := l.partition().LeaderEpoch
		l.fence(1)
		p := l.partition()
		if p.Leader != 2 || p.LeaderEpoch != was+more {
			t.Errorf("%v: node %d leads in epoch %d, after %d", configs, p.Leader, p.LeaderEpoch, was)
		}
	}
	f(0)
	f(0, "replication.mode", "isr")
	f(1, "replication.mode", "chain")
}

// Disabling chain replication bumps the leader epoch, so that consumers return from the tail to the leader. They
// would not notice a later failure of the tail.
func TestReadersAfterChain(t *testing.T) {
	l := threeCopies(t, "replication.mode", "chain")
	all := metadata.Resource{Type: metadata.ResourceBroker}
	f := func(more model.Epoch, of metadata.Resource, keys ...string) {
		t.Helper()
		was := l.partition()
		if err := l.cluster.alter(configChange(of, keys...))[0]; err != nil {
			t.Fatal(err)
		}
		if p := l.partition(); p.Leader != was.Leader || p.LeaderEpoch != was.LeaderEpoch+more || len(p.ISR) != 3 {
			t.Errorf("%v: node %d leads in epoch %d, after %d, with ISR %v", keys, p.Leader, p.LeaderEpoch, was.LeaderEpoch, p.ISR)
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
