package controller

import (
	"errors"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// createWithDefaults creates a client's topic, a Dafka producer's and an internal one, and returns their errors by name.
func (c *testCluster) createWithDefaults() map[string]error {
	records, err := c.rules.StateTopic(c.tracker.Image(), metadata.OffsetsTopic)
	c.apply(records)
	return map[string]error{
		metadata.OffsetsTopic: err,
		"t":                   c.create(TopicSpec{Name: "t", Partitions: 3, Replication: -1})[0].Err,
		"dafka":               c.addProducers(10, "dafka", "A"),
	}
}

func TestDefaultsCountAbsentBrokers(t *testing.T) {
	for name, leave := range map[string]func(*testCluster){
		"one is down":  func(c *testCluster) { c.fence(3) },
		"two are down": func(c *testCluster) { c.fence(2); c.fence(3) },
		"one is stopping": func(c *testCluster) {
			m := wire.NewBrokerRegistrationChangeRecord()
			m.BrokerID, m.BrokerEpoch, m.InControlledShutdown = 3, c.tracker.Image().Broker(3).Epoch, 1
			c.apply([]metadata.Record{{Message: m, Version: 1}})
		},
	} {
		c := newCluster(t, 1, 2, 3)
		leave(c)
		for topic, err := range c.createWithDefaults() {
			if err != nil {
				t.Fatalf("%s: %s: %v", name, topic, err)
			}
			for _, p := range c.tracker.Image().Topic(topic).Partitions {
				if len(p.Replicas) != 3 || slices.Contains(p.ISR, 3) {
					t.Fatalf("%s: %s has %+v", name, topic, p)
				}
			}
		}
	}
}

func TestDefaultsWaitForAFormingCluster(t *testing.T) {
	c := newCluster(t, 1, 2)
	c.rules.Voters = func() []model.NodeID { return nodes(3) }
	errs := c.createWithDefaults()
	if !errors.Is(errs["t"], wire.NotEnoughReplicas) || c.tracker.Image().TopicCount() > 0 {
		t.Fatalf("while the third voter is unknown: %v", errs)
	}
	if err := c.create(TopicSpec{Name: "explicit", Partitions: 1, Replication: 2})[0].Err; err != nil {
		t.Error(err)
	}
	c.registerController(3)
	for topic, err := range c.createWithDefaults() {
		if err != nil || len(c.tracker.Image().Topic(topic).Partitions[0].Replicas) != 1 {
			t.Errorf("once the third voter is a dedicated controller: %s: %v", topic, err)
		}
	}
}

func TestStateTopicsDoNotGrowWhileTheBalancerIsPaused(t *testing.T) {
	c := newCluster(t, 1, 2, 3)
	c.create(TopicSpec{Name: metadata.OffsetsTopic, Partitions: 1, Replication: 1})
	for _, paused := range []string{"true", "false"} {
		c.apply([]metadata.Record{{Message: metadata.ConfigRecord(allBrokers, "cluster.balancer.paused", &paused)}})
		if records := c.rules.GrowStateTopics(c.tracker.Image()); (len(records) == 0) != (paused == "true") {
			t.Errorf("paused is %s: %v", paused, records)
		}
	}
}
