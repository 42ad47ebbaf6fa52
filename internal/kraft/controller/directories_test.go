package controller

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// directoryState is the metadata of a partition whose log directory fails and returns.
type directoryState struct {
	Leader                 model.NodeID
	Epoch                  model.Epoch
	ISR, ELR, LastKnownELR []model.NodeID
	Directory              model.UUID
}

func (c *testCluster) directoryStateOf(topic string) directoryState {
	p := c.tracker.Image().Topic(topic).Partitions[0]
	return directoryState{p.Leader, p.LeaderEpoch, p.ISR, p.ELR, p.LastKnownELR, p.Directories[0]}
}

// registerStandalone registers a standalone broker with its online directories.
func (c *testCluster) registerStandalone(id model.NodeID, online ...model.UUID) {
	c.t.Helper()
	records, err := Register(c.tracker.Image(), metadata.Broker{ID: id, Directories: online}, c.rules.Random)
	if err != nil {
		c.t.Fatal(err)
	}
	c.apply(records)
}

// start performs the startup steps of a standalone broker.
func (c *testCluster) start(id model.NodeID, online ...model.UUID) {
	c.t.Helper()
	c.registerStandalone(id, online...)
	c.apply(Restart(c.tracker.Image(), id, online))
}

// failDirectory sends a heartbeat that reports an offline directory.
func (c *testCluster) failDirectory(id model.NodeID, dir model.UUID) []metadata.Record {
	image, now := c.tracker.Image(), time.Unix(1e9, 0)
	q := wire.NewBrokerHeartbeatRequest()
	q.BrokerID, q.BrokerEpoch, q.CurrentMetadataOffset, q.OfflineLogDirs = int32(id), image.Broker(id).Epoch, int64(image.End())-1, []model.UUID{dir}
	records, _ := newTerm(c.rules, image, id, now).Heartbeat(image, q, now)
	return records
}

// assignDirectories reports the directories of a broker's replicas, one partition per request.
func (c *testCluster) assignDirectories(id model.NodeID, where []Placement) (records []metadata.Record) {
	image := c.tracker.Image()
	for _, w := range where {
		q := wire.NewAssignReplicasToDirsRequest()
		q.BrokerID, q.BrokerEpoch = int32(id), image.Broker(id).Epoch
		d := wire.Extend(&q.Directories)
		d.ID = w.Directory
		t := wire.Extend(&d.Topics)
		t.TopicID = w.Topic
		wire.Extend(&t.Partitions).PartitionIndex = w.Partition
		produced, _ := c.rules.AssignReplicasToDirs(image, q)
		records = append(records, produced...)
	}
	return records
}

// The metadata of partitions whose directory fails, at run time or at startup, and then returns matches Kafka 4.4.0.
// Its responses are recorded in the testdata of tests/compat/differential.
func TestDirectoryFailureMatchesKafka(t *testing.T) {
	a, b := model.UUID{1}, model.UUID{2}
	me := []model.NodeID{1}
	c := newCluster(t, 1, 2)
	c.start(1, a, b)
	at := a
	c.rules.Place = func(model.Partition) model.UUID { return at }
	c.create(topicSpec("good"))
	at = b
	c.create(TopicSpec{Name: "bad", Partitions: -1, Replication: -1, Assignment: []ReplicaAssignment{{0, me}}}, TopicSpec{Name: "others", Partitions: -1, Replication: -1, Assignment: []ReplicaAssignment{{0, []model.NodeID{2}}}})
	f := func(what, topic string, want directoryState) {
		t.Helper()
		if d := cmp.Diff(want, c.directoryStateOf(topic)); d != "" {
			t.Errorf("%s: %s: %s", what, topic, d)
		}
	}
	c.apply(c.failDirectory(1, b))
	f("failed", "bad", directoryState{model.NoNode, 1, nil, me, me, b})
	f("failed", "good", directoryState{1, 0, me, nil, nil, a})
	f("failed", "others", directoryState{2, 0, []model.NodeID{2}, nil, nil, model.UUID{7}})
	if got := c.tracker.Image().Broker(1).Directories; !cmp.Equal(got, []model.UUID{a}) {
		t.Error(got)
	}
	if exists := c.failDirectory(1, b); len(exists) != 0 {
		t.Errorf("reporting the failure again produced records: %v", exists)
	}

	c.start(1, a)
	f("restarted without it", "bad", directoryState{model.NoNode, 1, nil, me, me, b})
	f("restarted without it", "good", directoryState{1, 1, me, nil, nil, a})
	c.start(1, a, b)
	f("back", "bad", directoryState{1, 2, me, nil, nil, b})
	c.start(1, a)
	f("missing at startup", "bad", directoryState{model.NoNode, 3, nil, nil, me, b})

	c.registerStandalone(1, a, b)
	topic := c.tracker.Image().Topic("good")
	moved := []Placement{{topic.ID, 0, b}, {topic.ID, 7, b}, {model.TopicID{9}, 0, b}, {c.tracker.Image().Topic("others").ID, 0, a}}
	c.apply(c.assignDirectories(1, moved))
	f("moved", "good", directoryState{1, 3, me, nil, nil, b})
	f("on another broker", "others", directoryState{2, 0, []model.NodeID{2}, nil, nil, model.UUID{7}})
	if exists := c.assignDirectories(1, moved); len(exists) != 0 {
		t.Errorf("assigned twice: %v", exists)
	}
	c.apply(c.assignDirectories(1, []Placement{{c.tracker.Image().Topic("bad").ID, 0, a}}))
	f("found elsewhere", "bad", directoryState{1, 4, me, nil, nil, a})
	c.start(1, b)
	f("gone again", "bad", directoryState{model.NoNode, 5, nil, nil, me, a})
	// The records survive a snapshot.
	copied, err := metadata.FromSnapshot(c.tracker.Image().End(), c.tracker.Image().Snapshot())
	if err != nil || !cmp.Equal(copied.Topic("bad").Partitions[0].LastKnownELR, me) {
		t.Error(err)
	}
}

// The only replica of a partition becomes leader again if its log is found in a directory with a new id, with or
// without ELR.
func TestReplicaFoundUnderNewDirectoryID(t *testing.T) {
	for _, elr := range []int16{0, 1} {
		l := newSessionCluster(t, 1)
		feature := wire.NewFeatureLevelRecord()
		feature.Name, feature.FeatureLevel = ELRVersion, elr
		l.apply([]metadata.Record{{Message: feature}})
		if c := l.create(topicOn(1)); c[0].Err != nil {
			t.Fatal(c[0].Err)
		}
		l.start(1, model.UUID{101})
		l.apply(l.assignDirectories(1, []Placement{{l.tracker.Image().Topic("t").ID, 0, model.UUID{101}}}))
		l.start(1, model.UUID{102})
		if p := l.partition(); p.Leader != model.NoNode {
			t.Fatalf("ELR %d: the leader is %d, whose directory is gone", elr, p.Leader)
		}
		l.apply(l.assignDirectories(1, []Placement{{l.tracker.Image().Topic("t").ID, 0, model.UUID{102}}}))
		if p := l.partition(); p.Leader != 1 || len(p.ISR) != 1 {
			t.Errorf("ELR %d: after the log was found again, the leader is %d and the ISR is %v", elr, p.Leader, p.ISR)
		}
	}
}

// A replica whose log has failed loses leadership and does not enter the ELR. The last ISR member is left unchanged.
func TestReplicaWithFailedLogLosesLeadership(t *testing.T) {
	l := newSessionCluster(t, 1, 2)
	feature := wire.NewFeatureLevelRecord()
	feature.Name, feature.FeatureLevel = ELRVersion, 1
	l.apply([]metadata.Record{{Message: feature}})
	l.create(TopicSpec{Name: "t", Partitions: -1, Replication: -1, Assignment: []ReplicaAssignment{{0, ids(1, 2)}}, Configs: []config.Override{{Name: minISR, Value: new("2")}}})
	id := l.tracker.Image().Topic("t").ID
	l.apply(l.assignDirectories(1, []Placement{{id, 0, LostDirectory}}))
	if p := l.partition(); p.Leader != 2 || !slices.Equal(p.ISR, ids(2)) || len(p.ELR) != 0 {
		t.Errorf("%+v", p)
	}
	if records := l.assignDirectories(2, []Placement{{id, 0, LostDirectory}}); len(records) > 0 {
		t.Errorf("%v", records)
	}
}

// The last remaining node of a cluster bumps the epoch of the partitions that it leads, as a standalone broker does:
// see decision 0005.
func TestRestartOfTheLastNode(t *testing.T) {
	c := newCluster(t, 1, 2)
	c.create(topicOn(1, 2))
	removed := wire.NewUnregisterBrokerRecord()
	removed.BrokerID, removed.BrokerEpoch = 2, c.tracker.Image().Broker(2).Epoch
	c.apply([]metadata.Record{{Message: removed}})
	c.start(1, model.UUID{7})
	if p := c.partition(); p.Leader != 1 || p.LeaderEpoch != 1 || !slices.Equal(p.ISR, ids(1)) {
		t.Errorf("%+v", p)
	}
}
