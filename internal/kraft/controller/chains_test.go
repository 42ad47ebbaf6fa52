package controller

import (
	"errors"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// A topic whose name is in a chain's range is assigned to the chain's nodes, with the head as leader, and so are
// partitions added later. Other topics and internal topics are placed as usual.
func TestChainsSetting(t *testing.T) {
	l := newSessionCluster(t, 1, 2, 3, 4, 5)
	l.setClusterConfig("cluster.chains", "letters:3-1-5:a:m,gone:8-9:x:")
	check := func(name string, chained bool) {
		t.Helper()
		topic := l.tracker.Image().Topic(name)
		for _, p := range topic.Partitions {
			if in := slices.Equal(p.Replicas, []model.NodeID{3, 1, 5}); in != chained || chained && p.Leader != 3 {
				t.Errorf("%s: replicas %v, leader %d", name, p.Replicas, p.Leader)
			}
		}
		mode := l.tracker.Image().Config(metadata.Resource{Type: metadata.ResourceTopic, Name: name})[replicationMode]
		if (mode == "chain") != chained {
			t.Errorf("%s: replication.mode is %q", name, mode)
		}
	}
	l.create(TopicSpec{Name: "hello", Partitions: 4, Replication: 2})
	l.create(TopicSpec{Name: "m", Partitions: 4, Replication: 3})
	check("hello", true)
	check("m", false)
	more, errs, err := l.testCluster.rules.CreatePartitions(l.tracker.Image(), []PartitionIncrease{{Topic: "hello", Count: 6}})
	if err := errors.Join(append(errs, err)...); err != nil {
		t.Fatal(err)
	}
	l.apply(more)
	check("hello", true)
	if _, err := l.testCluster.rules.StateTopic(l.tracker.Image(), metadata.OffsetsTopic); err != nil {
		t.Error(err)
	}
	_, created, err := l.testCluster.rules.CreateTopics(l.tracker.Image(), []TopicSpec{{Name: "xylophone", Partitions: 1, Replication: 1}})
	if err != nil || !errors.Is(created[0].Err, ErrInvalidReplication) {
		t.Errorf("a chain whose nodes are gone: %v, %v", err, created[0].Err)
	}
}

func TestOtherBrokersStandInForTheRemovedNodesOfAChain(t *testing.T) {
	l := newSessionCluster(t, 1, 2, 4)
	l.setClusterConfig("cluster.chains", "letters:2-3-1-5:a:m")
	l.create(TopicSpec{Name: "hello", Partitions: 2, Replication: 3})
	more, errs, err := l.testCluster.rules.CreatePartitions(l.tracker.Image(), []PartitionIncrease{{Topic: "hello", Count: 4}})
	if err := errors.Join(append(errs, err)...); err != nil {
		t.Fatal(err)
	}
	l.apply(more)
	for _, p := range l.tracker.Image().Topic("hello").Partitions {
		if !slices.Equal(p.Replicas, []model.NodeID{2, 1, 4}) {
			t.Errorf("replicas %v", p.Replicas)
		}
	}
	_, created, err := l.testCluster.rules.CreateTopics(l.tracker.Image(), []TopicSpec{{Name: "four", Partitions: 1, Replication: 4}})
	if err != nil || !errors.Is(created[0].Err, ErrInvalidReplication) {
		t.Errorf("four replicas on three brokers: %v, %v", err, created[0].Err)
	}
}
