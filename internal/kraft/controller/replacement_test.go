package controller

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// The replicas of a broker that stays down are rebuilt in other racks, evenly and a few at a time. No replica is
// removed before its replacement is in sync.
func TestReplicasOfDownBrokerAreRebuilt(t *testing.T) {
	l := newSessionCluster(t)
	for id, rack := range []string{"a", "b", "c", "c", "c"} {
		q := registrationRequest(byte(id + 1))
		q.Rack = &rack
		l.register(q, noSession)
		l.heartbeat(model.NodeID(id + 1))
	}
	var parts []ReplicaAssignment
	for i := range 40 {
		parts = append(parts, ReplicaAssignment{int32(i), ids(3, 1, 2)})
	}
	l.create(TopicSpec{Name: "t", Partitions: -1, Replication: -1, Assignment: parts})
	l.fence(3)
	steps := 0
	for records := l.testCluster.rules.ReplaceBroker(l.tracker.Image(), 3, l.now); len(records) > 0; records = l.testCluster.rules.ReplaceBroker(l.tracker.Image(), 3, l.now) {
		if steps++; len(records) > maxConcurrentReplacements || steps > 10 {
			t.Fatalf("%d reassignments at once, in step %d", len(records), steps)
		}
		l.apply(records)
		topic := l.tracker.Image().Topic("t")
		for i, p := range topic.Partitions {
			if len(p.Adding) == 0 {
				continue
			}
			if !slices.Contains(p.Replicas, 3) || len(p.ISR) != 2 {
				t.Fatalf("during the reassignment: %+v", p)
			}
			v := newPartitionUpdate(l.tracker.Image(), electionPolicy{minISR: 2, elr: true}, topic, int32(i))
			v.ISR = slices.Concat(v.ISR, v.Adding)
			l.apply(v.build())
		}
	}
	has := map[model.NodeID]int{}
	for _, p := range l.tracker.Image().Topic("t").Partitions {
		has[p.Replicas[0]]++
		if !slices.Equal(p.Replicas[1:], ids(1, 2)) || len(p.ISR) != 3 {
			t.Errorf("%+v", p)
		}
	}
	if has[4] != 20 || has[5] != 20 {
		t.Errorf("new replicas: %v", has)
	}
	l.fence(4)
	l.fence(5)
	if records := l.testCluster.rules.ReplaceBroker(l.tracker.Image(), 4, l.now); len(records) > 0 {
		t.Errorf("replicas were moved although there is no target: %v", records)
	}
}

// A broker is replaced only if it is the only one down and stays down for the whole delay.
func TestOnlySoleDownBrokerIsReplacedAfterDelay(t *testing.T) {
	const delay = 10 * time.Minute
	l := newSessionCluster(t, 1, 2, 3, 4)
	l.create(topicOn(1, 2, 3))
	f := func(what string, after time.Duration, want model.NodeID) {
		t.Helper()
		l.now = l.now.Add(after)
		if got := l.BrokerToReplace(l.tracker.Image(), delay, l.now); got != want {
			t.Errorf("%s: %d", what, got)
		}
	}
	f("all brokers are up", time.Hour, model.NoNode)
	l.fence(2)
	f("just fenced", 0, model.NoNode)
	f("just before the delay", delay-1, model.NoNode)
	l.heartbeat(2)
	f("back", 1, model.NoNode)
	l.heartbeat(2, func(q *wire.BrokerHeartbeatRequest) { q.WantFence = true })
	f("fenced again", 0, model.NoNode)
	f("after the delay", delay, 2)
	l.fence(4)
	f("a broker without replicas is down too", delay, 2)
	l.fence(3)
	f("two brokers are down", delay, model.NoNode)
	f("after another delay", delay, model.NoNode)
}

// Reassignments to a broker that fails are retargeted, even if the limit of concurrent reassignments is reached.
func TestReassignmentToFailedBrokerIsRetargeted(t *testing.T) {
	l := newSessionCluster(t, 1, 2, 3, 4, 5)
	var parts []ReplicaAssignment
	var moves []Reassignment
	for i := range int32(maxConcurrentReplacements) {
		parts = append(parts, ReplicaAssignment{i, ids(1, 2, 3)})
		moves = append(moves, Reassignment{model.Partition{Topic: "t", Index: i}, ids(1, 2, 4)})
	}
	l.create(TopicSpec{Name: "t", Partitions: -1, Replication: -1, Assignment: parts})
	records, errs := l.testCluster.rules.Reassign(l.tracker.Image(), moves, true)
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	l.apply(records)
	l.fence(4)
	l.apply(l.testCluster.rules.ReplaceBroker(l.tracker.Image(), l.BrokerToReplace(l.tracker.Image(), 0, l.now), l.now))
	if exists := l.testCluster.rules.ReplaceBroker(l.tracker.Image(), 4, l.now); len(exists) > 0 {
		t.Errorf("a second call produced records: %v", exists)
	}
	topic := l.tracker.Image().Topic("t")
	for i, p := range topic.Partitions {
		v := newPartitionUpdate(l.tracker.Image(), electionPolicy{minISR: 2, elr: true}, topic, int32(i))
		v.ISR = slices.Concat(v.ISR, ids(5))
		if v.build(); !slices.Equal(p.Replicas, ids(1, 2, 5, 3)) || !slices.Equal(v.Replicas, ids(1, 2, 5)) {
			t.Fatalf("during the reassignment %+v, afterwards %v", p, v.Replicas)
		}
	}
}

// A reassignment adds two replicas, and the broker of the one that is already in sync is replaced. That replica
// stays in the replica list, marked as removing, until the reassignment completes.
func TestReplaceInSyncReassignmentTarget(t *testing.T) {
	l := newSessionCluster(t, 1, 2, 3, 4, 5)
	l.create(TopicSpec{Name: "t", Partitions: -1, Replication: -1, Assignment: []ReplicaAssignment{{0, ids(1, 2)}}})
	l.setPartition("t", func(m *wire.PartitionChangeRecord) {
		m.Replicas, m.AddingReplicas, m.Isr, m.Directories = []int32{1, 2, 3, 4}, []int32{3, 4}, []int32{1, 2, 3}, make([]model.UUID, 4)
	})
	l.apply(l.testCluster.rules.ReplaceBroker(l.tracker.Image(), 3, l.now))
	if p := l.partition(); !slices.Equal(p.Replicas, ids(1, 2, 5, 4, 3)) || !slices.Equal(p.Removing, ids(3)) {
		t.Errorf("%+v", p)
	}
}

// setClusterConfig sets a cluster-wide broker default.
func (l *sessionCluster) setClusterConfig(key, value string) {
	l.t.Helper()
	all := metadata.Resource{Type: metadata.ResourceBroker}
	records, errs, err := l.testCluster.rules.AlterConfigs(l.tracker.Image(), []ConfigChange{{Resource: all, Keys: []KeyChange{{Name: key, Value: value}}}})
	if err := errors.Join(append(errs, err)...); err != nil {
		l.t.Fatal(err)
	}
	l.apply(records)
}

// A drained node gets neither new partitions nor replacement replicas.
func TestDrainedSetting(t *testing.T) {
	l := newSessionCluster(t, 1, 2, 3, 4)
	l.setClusterConfig("cluster.drained", "3")
	l.create(TopicSpec{Name: "t", Partitions: 20, Replication: 3})
	for i, p := range l.tracker.Image().Topic("t").Partitions {
		if slices.Contains(p.Replicas, 3) {
			t.Errorf("partition %d: %v", i, p.Replicas)
		}
	}
	l.fence(4)
	if records := l.testCluster.rules.ReplaceBroker(l.tracker.Image(), 4, l.now); len(records) > 0 {
		t.Errorf("replaced: %v", records)
	}
	l.setClusterConfig("cluster.drained", "")
	if records := l.testCluster.rules.ReplaceBroker(l.tracker.Image(), 4, l.now); len(records) == 0 {
		t.Error("nothing is replaced")
	}
}

// A node in maintenance mode is not replaced.
func TestMaintenanceSetting(t *testing.T) {
	l := newSessionCluster(t, 1, 2, 3, 4)
	l.create(TopicSpec{Name: "t", Partitions: 4, Replication: 3})
	end := l.now.Add(time.Hour)
	l.setClusterConfig("cluster.maintenance", fmt.Sprintf("9:1,2:%d", end.UnixMilli()))
	l.fence(2)
	if records := l.testCluster.rules.ReplaceBroker(l.tracker.Image(), 2, end.Add(-time.Millisecond)); len(records) > 0 {
		t.Errorf("replaced: %v", records)
	}
	if records := l.testCluster.rules.ReplaceBroker(l.tracker.Image(), 2, end); len(records) == 0 {
		t.Error("nothing is replaced")
	}
}
