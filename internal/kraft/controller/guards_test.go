package controller

import (
	"errors"
	"testing"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

func TestStateTopicsRejectOnlyDamage(t *testing.T) {
	c := newCluster(t, 1)
	set := func(topic, key, value string, want error) {
		t.Helper()
		if err := c.alter(ConfigChange{Resource: topicNamed(topic), Keys: []KeyChange{{Name: key, Value: value}}})[0]; !errors.Is(err, want) {
			t.Errorf("%s=%s for %s: %v, want %v", key, value, topic, err, want)
		}
	}
	for _, name := range []string{metadata.OffsetsTopic, metadata.TransactionsTopic, metadata.ShareStateTopic, metadata.SchemasTopic} {
		records, err := c.rules.StateTopic(c.tracker.Image(), name)
		if err != nil {
			t.Fatal(err)
		}
		c.apply(records)
		set(name, "compression.type", "zstd", nil) // _schemas no longer looks as the registry created it.
		set(name, "cleanup.policy", "compact,delete", ErrPolicy)
		image := c.tracker.Image()
		_, deleted := c.rules.DeleteTopics(image, []model.TopicID{image.Topic(name).ID})
		_, grown, _ := c.rules.CreatePartitions(image, []PartitionIncrease{{Topic: name, Count: 60}})
		replaced := c.alter(ConfigChange{Resource: topicNamed(name), Replace: true})
		if !errors.Is(deleted[0], ErrPolicy) || !errors.Is(grown[0], ErrPolicy) || !errors.Is(replaced[0], ErrPolicy) {
			t.Errorf("%s: deletion %v, more partitions %v, no settings %v", name, deleted, grown, replaced)
		}
	}
	set(metadata.ShareStateTopic, "retention.ms", "1000", ErrPolicy)
	set(metadata.OffsetsTopic, "retention.ms", "1000", nil) // It has no effect on a compacted topic.

	c = newCluster(t, 1)
	expiring := topicSpec(metadata.OffsetsTopic)
	expiring.Configs = []config.Override{{Name: "cleanup.policy", Value: new("delete")}}
	if err := c.create(expiring)[0].Err; !errors.Is(err, ErrPolicy) {
		t.Errorf("creation without compaction: %v", err)
	}
	if got := c.create(topicSpec(metadata.OffsetsTopic))[0]; got.Configs["cleanup.policy"] != "compact" {
		t.Errorf("creation without settings: %+v", got)
	}
	c.apply([]metadata.Record{{Message: metadata.ConfigRecord(topicNamed(metadata.OffsetsTopic), "cleanup.policy", nil)}}) // An earlier release allowed this.
	set(metadata.OffsetsTopic, "retention.ms", "1000", ErrPolicy)
	set(metadata.OffsetsTopic, "leader.replication.throttled.replicas", "*", nil)
	set(metadata.OffsetsTopic, "cleanup.policy", " compact", nil)
}
