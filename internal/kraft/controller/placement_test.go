package controller

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/model"
)

// brokersInRacks returns brokers 1, 2, … with one letter per broker naming its rack. A capital letter means that the
// broker is fenced.
func brokersInRacks(racks string) (list []*metadata.Broker) {
	for i, c := range racks {
		list = append(list, &metadata.Broker{ID: model.NodeID(i + 1), Fenced: c < 'a', Rack: new(strings.ToLower(string(c)))})
	}
	return list
}

// stripe places partitions in a cluster without a balancer, which has ordinal partitions already.
func stripe(racks string, ordinal, count, factor int) [][]model.NodeID {
	var nodes []planner.Node
	for _, b := range brokersInRacks(racks) {
		nodes = append(nodes, planner.Node{ID: b.ID, Rack: *b.Rack, Down: b.Fenced})
	}
	return planner.NewPlacer(nodes, nil, nil, planner.Policy{}).Place(planner.NewPartitions{Count: count, Factor: factor, Ordinal: ordinal})
}

// For any rack layout, replicas are on distinct brokers, the leader is live, no rack repeats while another is
// unused, and no broker gets much more than its share.
func TestPlacement(t *testing.T) {
	f := func(racks string, replicationFactor, maxLeaders, maxReplicas int) {
		t.Helper()
		brokers := brokersInRacks(racks)
		const partitions = 60
		leaders, replicas := map[model.NodeID]int{}, map[model.NodeID]int{}
		for _, nodes := range stripe(racks, 0, partitions, replicationFactor) {
			inRack := map[string]int{}
			for _, n := range nodes {
				replicas[n]++
				inRack[*brokers[n-1].Rack]++
			}
			leaders[nodes[0]]++
			unique := slices.Compact(slices.Sorted(slices.Values(nodes)))
			if len(nodes) != replicationFactor || len(unique) != replicationFactor || brokers[nodes[0]-1].Fenced || len(inRack) < min(replicationFactor, len(slices.Compact(slices.Sorted(slices.Values([]byte(strings.ToLower(racks))))))) {
				t.Fatalf("%s: %v", racks, nodes)
			}
		}
		for _, b := range brokers {
			if leaders[b.ID] > maxLeaders || replicas[b.ID] > maxReplicas {
				t.Errorf("%s: broker %d has %d leaders and %d replicas", racks, b.ID, leaders[b.ID], replicas[b.ID])
			}
		}
	}
	f("a", 1, 60, 60)
	f("aaa", 3, 20, 60)
	f("aaaaaa", 3, 10, 36)
	f("abc", 3, 20, 60)
	f("aabbcc", 3, 10, 30)
	f("aaabbbccc", 3, 9, 24)
	f("aabbcc", 2, 10, 24)
	f("aaB", 3, 30, 60)
	f("aaA", 2, 30, 60)
	f("aBC", 3, 60, 60)
}

// A topic's leaders are balanced however many partitions the cluster already has.
func TestPlacementBalancesEachTopic(t *testing.T) {
	for _, racks := range []string{"aaa", "abc", "aaaaa", "aabbcc"} {
		for existing := range 60 {
			leaders := map[model.NodeID]int{}
			for i, nodes := range stripe(racks, existing, 3*len(racks), 3) {
				leader := nodes[0]
				if leaders[leader]++; leaders[leader] > i/len(racks)+1 {
					t.Fatalf("%s with %d partitions: the leaders of a new topic are %v", racks, existing, leaders)
				}
			}
		}
	}
}

// The partitions that a failed broker led fail over evenly to the other brokers.
func TestPlacementSpreadsFailover(t *testing.T) {
	next := map[model.NodeID]int{}
	for _, nodes := range stripe("aaaa", 0, 120, 3) {
		if nodes[0] == 1 {
			next[nodes[1]]++
		}
	}
	for n := model.NodeID(2); n <= 4; n++ {
		if next[n] < 5 || next[n] > 15 {
			t.Errorf("the 30 partitions led by broker 1 fail over as %v", next)
			break
		}
	}
}

// Topics and added partitions follow the capacities of the latest plan, and start with their leaders in the preferred racks.
func TestPlacementFollowsThePlanner(t *testing.T) {
	c := newBalancedCluster(t, "a a b b")
	c.testCluster.rules.Rooms = func() map[model.NodeID]planner.Room {
		return map[model.NodeID]planner.Room{1: {Capacity: 3 << 40}, 2: {Capacity: 1 << 40}, 3: {Capacity: 1 << 40}, 4: {Capacity: 1 << 40}}
	}
	c.create(TopicSpec{Name: "t", Partitions: 5, Replication: 2, Configs: []config.Override{{Name: leaderRacksKey, Value: new("b")}}})
	records, errs, err := c.testCluster.rules.CreatePartitions(c.tracker.Image(), []PartitionIncrease{{Topic: "t", Count: 8}})
	if err = errors.Join(err, errs[0]); err != nil {
		t.Fatal(err)
	}
	c.apply(records)
	replicas, leaders := make([]int, 4), make([]int, 4)
	for _, p := range c.tracker.Image().Topic("t").Partitions {
		leaders[p.Leader-1]++
		for _, id := range p.Replicas {
			replicas[id-1]++
		}
	}
	if !slices.Equal(replicas, []int{6, 2, 4, 4}) || !slices.Equal(leaders, []int{0, 0, 4, 4}) {
		t.Errorf("replicas %v, leaders %v", replicas, leaders)
	}
}

// With three or more brokers, topics default to replication factor 3 and min.insync.replicas=2.
func TestDefaultReplicationFactorAndMinISR(t *testing.T) {
	f := func(what string, brokers int, options []string, s TopicSpec, replicationFactor int, min string) {
		t.Helper()
		c := newCluster(t, nodes(brokers)...)
		b, _, err := config.Load(config.Sources{Options: options, MemoryBytes: 1 << 30})
		if err != nil {
			t.Fatal(err)
		}
		c.rules.Config, s.Name, s.Partitions = b, "t", 1
		x := c.create(s)[0]
		set := c.tracker.Image().Config(metadata.Resource{Type: metadata.ResourceTopic, Name: "t"})[minISR]
		if x.Err != nil || int(x.Replication) != replicationFactor || set != min || x.Configs[minISR] != min {
			t.Errorf("%s: %+v, and %q is set", what, x, set)
		}
	}
	defaults := TopicSpec{Replication: -1}
	f("one node", 1, nil, defaults, 1, "")
	f("two nodes", 2, nil, defaults, 1, "")
	f("three nodes", 3, nil, defaults, 3, config.StoredDefaultMinISR)
	f("five nodes", 5, nil, defaults, 3, config.StoredDefaultMinISR)
	f("replication factor 1 requested", 3, nil, TopicSpec{Replication: 1}, 1, "")
	f("replication factor 2 requested", 3, nil, TopicSpec{Replication: 2}, 2, "")
	f("replication factor 3 requested", 3, nil, TopicSpec{Replication: 3}, 3, config.StoredDefaultMinISR)
	f("min.insync.replicas requested", 3, nil, TopicSpec{Replication: -1, Configs: []config.Override{{Name: minISR, Value: new("1")}}}, 3, "1")
	f("default.replication.factor configured", 3, []string{"default.replication.factor=1"}, defaults, 1, "")
	f("min.insync.replicas configured", 3, []string{"min.insync.replicas=1"}, defaults, 3, "")
}

// Fenced brokers get replicas, but are neither in the ISR nor leaders.
func TestPlacementOnFenced(t *testing.T) {
	c := newCluster(t, 1, 2, 3)
	c.fence(1)
	if x := c.create(TopicSpec{Name: "t", Partitions: 3, Replication: 3})[0]; x.Err != nil {
		t.Fatal(x.Err)
	}
	for i, p := range c.tracker.Image().Topic("t").Partitions {
		if len(p.Replicas) != 3 || len(p.ISR) != 2 || slices.Contains(p.ISR, 1) || p.Leader != p.ISR[0] {
			t.Errorf("t-%d: %+v", i, p)
		}
	}
	alone := TopicSpec{Name: "u", Partitions: -1, Replication: -1, Assignment: []ReplicaAssignment{{0, ids(1)}}}
	if x := c.create(alone)[0]; !errors.Is(x.Err, ErrInvalidAssignment) {
		t.Error(x.Err)
	}
}

// A coordinator topic that was created on a single node grows to three replicas, a few partitions at a time, and
// then gets min.insync.replicas=2.
func TestCoordinatorTopicsGrowToThreeReplicas(t *testing.T) {
	c := newCluster(t, 1)
	records, err := c.rules.StateTopic(c.tracker.Image(), metadata.OffsetsTopic)
	if err != nil {
		t.Fatal(err)
	}
	c.apply(records)
	join := func(id model.NodeID) {
		records, err := Register(c.tracker.Image(), metadata.Broker{ID: id, Directories: []model.UUID{{7}}}, c.rules.Random)
		if err != nil {
			t.Fatal(err)
		}
		c.apply(records)
	}
	join(2)
	if records := c.rules.GrowStateTopics(c.tracker.Image()); len(records) > 0 {
		t.Fatalf("two nodes: %v", records)
	}
	join(3)
	steps := 0
	for records := c.rules.GrowStateTopics(c.tracker.Image()); len(records) > 0; records = c.rules.GrowStateTopics(c.tracker.Image()) {
		c.apply(records)
		topic := c.tracker.Image().Topic(metadata.OffsetsTopic)
		growing := 0
		for i, p := range topic.Partitions {
			if len(p.Adding) > 0 {
				growing++
				v := newPartitionUpdate(c.tracker.Image(), c.rules.policies(c.tracker.Image())(topic), topic, int32(i))
				v.ISR = v.Replicas
				c.apply(v.build())
			}
		}
		if steps++; growing > maxStateTopicReassignments || steps > 100 {
			t.Fatalf("%d partitions are being reassigned at once, in step %d", growing, steps)
		}
	}
	image := c.tracker.Image()
	leaders := map[model.NodeID]int{}
	for _, p := range image.Topic(metadata.OffsetsTopic).Partitions {
		if leaders[p.Replicas[0]]++; len(p.Replicas) != 3 || len(p.ISR) != 3 {
			t.Fatalf("%+v", p)
		}
	}
	if got := image.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: metadata.OffsetsTopic})[minISR]; got != config.StoredDefaultMinISR || len(leaders) != 3 {
		t.Errorf("%s=%q, first replicas %v", minISR, got, leaders)
	}
	c.apply(c.rules.PreferLeaders(image))
	for i, p := range c.tracker.Image().Topic(metadata.OffsetsTopic).Partitions {
		if p.Leader != p.Replicas[0] {
			t.Errorf("%d is led by %d of %v", i, p.Leader, p.Replicas)
		}
	}
	if exists := c.rules.PreferLeaders(c.tracker.Image()); len(exists) > 0 {
		t.Error(cmp.Diff(nil, exists))
	}
}
