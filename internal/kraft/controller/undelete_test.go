package controller

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func (c *testCluster) registerWith(id model.NodeID, features ...metadata.Feature) {
	records, err := Register(c.tracker.Image(), metadata.Broker{ID: id, Directories: []model.UUID{{7}}, Features: features}, c.rules.Random)
	if err != nil {
		c.t.Fatal(err)
	}
	c.apply(records)
}

// newKeepingCluster has one broker, and keeps deleted topics until an hour after the zero time.
func newKeepingCluster(t *testing.T) *testCluster {
	c := newCluster(t)
	c.rules.Now = func() time.Time { return time.Time{} }
	c.registerWith(1, SupportedFeatures(c.rules.Config)...)
	c.apply([]metadata.Record{{Message: metadata.ConfigRecord(allBrokers, deletedRetentionKey, new("3600000"))}})
	return c
}

func (c *testCluster) createAndDelete(s TopicSpec) (id model.TopicID, isKept bool) {
	id = c.create(s)[0].ID
	records, errs := c.rules.DeleteTopics(c.tracker.Image(), []model.TopicID{id})
	if errs[0] != nil {
		c.t.Fatal(errs[0])
	}
	c.apply(records)
	return id, c.tracker.Image().IsKept(id)
}

func TestTopicsAreKeptOnlyIfAllNodesKeepThem(t *testing.T) {
	c := newKeepingCluster(t)
	id, isKept := c.createAndDelete(topicSpec("a"))
	if records, _ := ExpiredTopics(c.tracker.Image(), time.Time{}); !isKept || len(records) > 0 {
		t.Fatalf("kept: %v, erased by %v", isKept, records)
	}
	c.rules.Voters = func() []model.NodeID { return []model.NodeID{1, 3000} }
	if _, isKept := c.createAndDelete(topicSpec("b")); isKept {
		t.Error("a topic is kept beside a Kafka controller")
	}
	c.rules.Voters = nil
	c.registerWith(2)
	_, isKept = c.createAndDelete(topicSpec("c"))
	_, _, err := c.rules.UndeleteTopic(c.tracker.Image(), id, "a")
	if _, expired := ExpiredTopics(c.tracker.Image(), time.Time{}); isKept || err == nil || len(expired) != 1 {
		t.Errorf("beside a Kafka broker: kept %v, undelete %v, erased %v", isKept, err, expired)
	}
}

// The topic is too large for one config value.
func TestUndeleteHappensOnce(t *testing.T) {
	c := newKeepingCluster(t)
	old, _ := c.createAndDelete(TopicSpec{Name: "a", Partitions: 1000, Replication: 1})
	records, id, err := c.rules.UndeleteTopic(c.tracker.Image(), old, "b")
	if err != nil {
		t.Fatal(err)
	}
	c.apply(records)
	image := c.tracker.Image()
	if p := image.Topic("b").Partitions[999]; id == old || p.Leader != 1 || p.LeaderEpoch == 0 || p.UncleanEpoch > 0 {
		t.Errorf("id %s, %+v", id, p)
	}
	if records, again, err := c.rules.UndeleteTopic(image, old, "b"); err != nil || again != id || len(records) > 0 {
		t.Errorf("a repeated request: id %s, %d records, %v", again, len(records), err)
	}
	if _, _, err := c.rules.UndeleteTopic(image, old, "c"); err == nil {
		t.Error("two topics have the same logs")
	}
	if records, _ := ExpiredTopics(image, time.Time{}.Add(2*time.Hour)); len(records) > 0 {
		t.Errorf("the deadline still applies: %v", records)
	}
}

func TestUndeleteKnowsOfPowerFailures(t *testing.T) {
	for durability, wantUnclean := range map[string]bool{"fsync": false, "os": true} {
		c, s := newKeepingCluster(t), topicSpec("a")
		s.Configs = []config.Override{{Name: "durability", Value: &durability}}
		old, _ := c.createAndDelete(s)
		q := wire.NewBrokerRegistrationRequest()
		q.BrokerID, q.LogDirs, wire.Extend(&q.Features).Name = 1, []model.UUID{{7}}, SyncedVersion
		c.apply(keptLossRecords(c.tracker.Image(), q, c.tracker.Image().Broker(1)))
		records, _, err := c.rules.UndeleteTopic(c.tracker.Image(), old, "a")
		if err != nil {
			t.Fatal(err)
		}
		c.apply(records)
		if p := c.tracker.Image().Topic("a").Partitions[0]; p.Leader != 1 || p.UncleanEpoch > 0 != wantUnclean {
			t.Errorf("durability=%s: %+v", durability, p)
		}
	}
}

func TestEarlierReleaseCannotEraseAnUndeletedLog(t *testing.T) {
	c := newKeepingCluster(t)
	setFenced := func(fenced bool) {
		b := *c.tracker.Image().Broker(1)
		m := wire.NewBrokerRegistrationChangeRecord()
		m.BrokerID, m.BrokerEpoch, m.Fenced, b.Fenced = 1, b.Epoch, map[bool]int8{true: 1, false: -1}[fenced], fenced
		c.apply(append(c.rules.partitionChanges(c.tracker.Image(), nil, &b), metadata.Record{Message: m}))
	}
	expect := func(without string, want wire.ErrorCode) {
		t.Helper()
		q := wire.NewBrokerRegistrationRequest()
		q.BrokerID, q.LogDirs = 1, []model.UUID{{7}}
		for _, f := range SupportedFeatures(c.rules.Config) {
			if f.Name != without {
				x := wire.Extend(&q.Features)
				x.Name, x.MinSupportedVersion, x.MaxSupportedVersion = f.Name, f.Min, f.Max
			}
		}
		if _, r := c.rules.BrokerRegistration(c.tracker.Image(), "", q, nil); wire.ErrorCode(r.ErrorCode) != want {
			t.Errorf("got %v, want %v", wire.ErrorCode(r.ErrorCode), want)
		}
	}
	old, _ := c.createAndDelete(topicSpec("a"))
	setFenced(true)
	records, _, err := c.rules.UndeleteTopic(c.tracker.Image(), old, "a")
	if err != nil {
		t.Fatal(err)
	}
	c.apply(records)
	expect(metadata.UndeleteVersion, wire.UnsupportedVersion)
	expect("", wire.None)
	setFenced(false)
	setFenced(true)
	expect(metadata.UndeleteVersion, wire.None)
}
