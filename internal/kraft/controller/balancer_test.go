package controller

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const replacementDelay = 10 * time.Minute

// balancedCluster is a cluster with a balancer, whose partitions have 1 GiB and whose disks have ample room.
type balancedCluster struct {
	*sessionCluster
	balancer *Balancer
	status   planner.Status
	rooms    map[model.NodeID]planner.Room
}

// newBalancedCluster returns a cluster with brokers 1, 2 and so on in the given racks, where "-" is none.
func newBalancedCluster(t *testing.T, racks string) *balancedCluster {
	c := &balancedCluster{sessionCluster: newSessionCluster(t)}
	c.apply([]metadata.Record{BalancerMarker()})
	// As in a broker, the settings are parsed only when they change.
	var settings map[string]string
	effective := c.testCluster.rules.Config
	c.testCluster.rules.Effective = func(image *metadata.Image) *config.Broker {
		if all := image.Config(allBrokers); !maps.Equal(all, settings) {
			settings, effective = all, Effective(c.testCluster.rules.Config, nil, all)
		}
		return effective
	}
	c.Liveness.rules = c.testCluster.rules
	c.balancer = NewBalancer(c.testCluster.rules)
	for i, rack := range strings.Fields(racks) {
		c.join(byte(i+1), rack)
	}
	return c
}

func (c *balancedCluster) join(id byte, rack string, dirs ...model.UUID) {
	q := registrationRequest(id)
	if q.LogDirs = append(q.LogDirs, dirs...); rack != "-" {
		q.Rack = &rack
	}
	c.register(q, noSession)
	c.heartbeat(model.NodeID(id))
}

// createOn creates topic t with the same replicas for each partition.
func (c *balancedCluster) createOn(partitions int, replicas ...model.NodeID) {
	spec := TopicSpec{Name: "t", Partitions: -1, Replication: -1}
	for i := range partitions {
		spec.Assignment = append(spec.Assignment, ReplicaAssignment{int32(i), replicas})
	}
	c.create(spec)
}

func (c *balancedCluster) reassign(origin planner.Origin, first, count int32, to ...model.NodeID) {
	c.t.Helper()
	var moves []Reassignment
	for i := range count {
		moves = append(moves, Reassignment{model.Partition{Topic: "t", Index: first + i}, to, origin})
	}
	records, errs := c.testCluster.rules.Reassign(c.tracker.Image(), moves, true)
	if err := errors.Join(errs...); err != nil {
		c.t.Fatal(err)
	}
	c.apply(records)
}

func (c *balancedCluster) logDirs() map[model.NodeID]*wire.DescribeLogDirsResponse {
	all := map[model.NodeID]*wire.DescribeLogDirsResponse{}
	for _, b := range c.tracker.Image().Live() {
		all[b.ID] = &wire.DescribeLogDirsResponse{Results: []wire.DescribeLogDirsResponseDescribeLogDirsResult{{TotalBytes: 1 << 50, UsableBytes: 1 << 49}}}
		logs := wire.Extend(&all[b.ID].Results[0].Topics)
		logs.Name = "t"
		for i, p := range c.tracker.Image().Topic("t").Partitions {
			if slices.Contains(p.ISR, b.ID) {
				x := wire.Extend(&logs.Partitions)
				x.PartitionIndex, x.PartitionSize = int32(i), 1<<30
			}
		}
	}
	return all
}

// round runs the balancer with the given measurements, and returns the moves that it starts.
func (c *balancedCluster) round(dirs map[model.NodeID]*wire.DescribeLogDirsResponse) []planner.Move {
	image := c.tracker.Image()
	r := c.balancer.Plan(&Survey{Image: image, LogDirs: dirs, MeasuredAt: c.now, Now: c.now})
	records, started := c.testCluster.rules.StartMoves(image, image, r.Start)
	c.apply(records)
	c.balancer.Started(image, started, c.now)
	c.status, c.rooms = r.Status, r.Rooms
	return started
}

// after runs a round when some time has passed.
func (c *balancedCluster) after(d time.Duration) []planner.Move {
	c.balancer.Observe(c.tracker.Image(), c.now)
	c.now = c.now.Add(d)
	return c.round(c.logDirs())
}

// addToISR has a partition's leader add replicas to the ISR.
func (c *balancedCluster) addToISR(t *metadata.Topic, index int, nodes ...model.NodeID) {
	c.t.Helper()
	image, p := c.tracker.Image(), t.Partitions[index]
	x := wire.AlterPartitionRequestPartitionData{PartitionIndex: int32(index), LeaderEpoch: int32(p.LeaderEpoch), PartitionEpoch: p.PartitionEpoch}
	for _, id := range slices.Concat(p.ISR, nodes) {
		x.NewIsrWithEpochs = append(x.NewIsrWithEpochs, wire.AlterPartitionRequestBrokerState{BrokerID: int32(id), BrokerEpoch: image.Broker(id).Epoch})
	}
	q := wire.NewAlterPartitionRequest()
	q.BrokerID, q.BrokerEpoch = int32(p.Leader), image.Broker(p.Leader).Epoch
	q.Topics = []wire.AlterPartitionRequestTopicData{{TopicID: t.ID, Partitions: []wire.AlterPartitionRequestPartitionData{x}}}
	records, resp := c.testCluster.rules.AlterPartition(image, q)
	if len(records) == 0 {
		c.t.Fatalf("%s-%d: %+v: %+v", t.Name, index, p, resp)
	}
	c.apply(records)
}

// catchUp brings all live replicas into the ISR.
func (c *balancedCluster) catchUp() {
	t := c.tracker.Image().Topic("t")
	for i, p := range t.Partitions {
		if behind := slices.DeleteFunc(without(p.Replicas, p.ISR), func(id model.NodeID) bool { return !isLive(c.tracker.Image(), id) }); len(behind) > 0 {
			c.addToISR(t, i, behind...)
		}
	}
}

// settle runs the balancer for hours, and returns how many replicas each broker then has.
func (c *balancedCluster) settle() (replicas []int) {
	for range 40 {
		c.after(replacementDelay)
		c.catchUp()
	}
	for _, b := range c.tracker.Image().Brokers() {
		replicas = append(replicas, ReplicaCount(c.tracker.Image(), b.ID))
	}
	return replicas
}

func (c *balancedCluster) wantSettled(want ...int) {
	c.t.Helper()
	if got := c.settle(); !slices.Equal(got, want) {
		c.t.Errorf("the brokers have %v replicas, want %v: %q", got, want, c.status.Findings)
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

// The replicas of a broker that stays down are rebuilt in its rack, evenly and a few at a time. No replica is removed
// before its replacement is in sync.
func TestReplicasOfDownBrokerAreRebuilt(t *testing.T) {
	c := newBalancedCluster(t, "a b c c c")
	c.createOn(40, 3, 1, 2)
	c.fence(3)
	if moves := c.after(replacementDelay - 1); len(moves) > 0 {
		t.Errorf("before the delay: %+v", moves)
	}
	c.heartbeat(3)
	c.after(1)
	c.fence(3)
	if moves := c.after(replacementDelay - 1); len(moves) > 0 {
		t.Errorf("before the second delay: %+v", moves)
	}
	if moves := c.after(1); len(moves) != 16 || len(c.after(time.Second)) > 0 || c.status.Moving != 16 || c.status.Queued != 24 || c.status.BytesLeft != 40<<30 {
		t.Errorf("%d moves, and %+v", len(moves), c.status)
	}
	if p := c.partition(); !slices.Equal(p.Removing, ids(3)) || len(p.ISR) != 2 {
		t.Errorf("during the reassignment: %+v", p)
	}
	c.wantSettled(40, 40, 0, 20, 20)
}

func TestRebuildNeedsNoMeasurements(t *testing.T) {
	c := newBalancedCluster(t, "- - - - -")
	c.createOn(4, 1, 2, 3)
	c.fence(2)
	c.fence(3)
	c.round(nil)
	c.now = c.now.Add(replacementDelay)
	if c.round(nil); !slices.Equal(c.partition().Adding, ids(4, 5)) {
		t.Errorf("%+v", c.partition())
	}
}

func TestRebuildDoesNotWaitForSlowMoves(t *testing.T) {
	c := newBalancedCluster(t, "- - - - -")
	c.createOn(24, 1, 2)
	c.reassign(planner.Chosen, 20, 4, 1, 3)
	c.catchUp()
	c.reassign(planner.Chosen, 0, 20, 4, 5)
	c.fence(3)
	if moves := c.after(replacementDelay); len(moves) != 4 || c.status.Moves[0].Reason != planner.Requested {
		t.Errorf("%+v, and %+v", moves, c.status)
	}
}

// A reassignment to a broker that fails is retargeted. The failed replica stays, marked as removing, only if it is in sync.
func TestReassignmentToFailedBrokerIsRetargeted(t *testing.T) {
	c := newBalancedCluster(t, "- - - - -")
	c.createOn(16, 1, 2, 3)
	c.reassign(planner.Chosen, 0, 16, 1, 2, 4)
	c.fence(4)
	if c.after(replacementDelay); !slices.Equal(c.partition().Replicas, ids(1, 2, 5, 3)) {
		t.Errorf("%+v", c.partition())
	}
	c.wantSettled(16, 16, 0, 0, 16)

	c = newBalancedCluster(t, "- - - - -")
	c.createOn(1, 1, 2)
	c.setPartition("t", func(m *wire.PartitionChangeRecord) {
		m.Replicas, m.AddingReplicas, m.Isr, m.Directories = []int32{1, 2, 3, 4}, []int32{3, 4}, []int32{1, 2, 3}, make([]model.UUID, 4)
	})
	c.testCluster.fence(3)
	if c.after(replacementDelay); !slices.Equal(c.partition().Replicas, ids(1, 2, 5, 4, 3)) || !slices.Equal(c.partition().Removing, ids(3)) {
		t.Errorf("%+v", c.partition())
	}
}

func TestBalancerTakesBackAMoveWhoseTargetFails(t *testing.T) {
	c := newBalancedCluster(t, "- -")
	c.create(TopicSpec{Name: "t", Partitions: 6, Replication: 2})
	c.join(3, "-")
	c.after(0)
	if moves := c.after(time.Minute); len(moves) != 4 {
		t.Fatalf("%+v", c.status)
	}
	c.fence(3)
	if c.after(time.Minute); ReplicaCount(c.tracker.Image(), 3) != 0 || len(c.after(time.Second)) > 0 || c.status.Moving != 0 {
		t.Errorf("%+v", c.status)
	}
}

func TestNewControllerContinuesTheMoves(t *testing.T) {
	c := newBalancedCluster(t, "- -")
	c.create(TopicSpec{Name: "t", Partitions: 30, Replication: 2})
	c.join(3, "-")
	c.after(0)
	if moves := c.after(time.Minute); len(moves) != 8 {
		t.Fatalf("%+v", c.status)
	}
	c.balancer = NewBalancer(c.testCluster.rules)
	c.wantSettled(21, 21, 18)
}

func TestNewControllerTakesBackAMoveWhoseTargetFails(t *testing.T) {
	c := newBalancedCluster(t, "- -")
	c.create(TopicSpec{Name: "t", Partitions: 6, Replication: 2})
	c.join(3, "-")
	c.after(0)
	if moves := c.after(time.Minute); len(moves) != 4 {
		t.Fatalf("%+v", c.status)
	}
	c.balancer = NewBalancer(c.testCluster.rules)
	c.fence(3)
	if c.after(time.Minute); ReplicaCount(c.tracker.Image(), 3) != 0 {
		t.Errorf("%+v", c.status)
	}
}

// newRebuildingCluster returns a cluster whose partition is being rebuilt on broker 4, because broker 3 is down.
func newRebuildingCluster(t *testing.T, racks string) *balancedCluster {
	c := newBalancedCluster(t, racks)
	c.createOn(1, 1, 2, 3)
	c.fence(3)
	if c.after(replacementDelay); !slices.Equal(c.partition().Adding, ids(4)) {
		t.Fatalf("%+v", c.partition())
	}
	return c
}

func TestOperatorsReassignmentIsNotReverted(t *testing.T) {
	for _, to := range [][]model.NodeID{{5, 6, 4}, {1, 2, 4}} {
		c := newRebuildingCluster(t, "- - - - - -")
		c.reassign(planner.Chosen, 0, 1, to...)
		c.heartbeat(3)
		c.addToISR(c.tracker.Image().Topic("t"), 0, 3)
		if moves := c.after(time.Second); len(moves) > 0 {
			t.Errorf("to %v: %+v", to, moves)
		}
	}
}

func TestRebuildStopsIfItsOnlyTargetRunsShort(t *testing.T) {
	c := newRebuildingCluster(t, "- - - -")
	dirs := c.logDirs()
	dirs[4].Results[0].UsableBytes = 1 << 29
	if c.round(dirs); !slices.Equal(c.partition().Replicas, ids(1, 2, 3)) || len(c.partition().Adding) > 0 {
		t.Errorf("%+v", c.partition())
	}
	// The measurement still counts while the broker denies the request.
	dirs[4] = &wire.DescribeLogDirsResponse{ErrorCode: int16(wire.ClusterAuthorizationFailed)}
	if moves := c.round(dirs); len(moves) > 0 || c.status.Findings[0].Obstacle != planner.NoRoom {
		t.Errorf("%+v, and %q", moves, c.status.Findings)
	}
	c.wantSettled(1, 1, 0, 1)
}

// The disks are half full.
func TestRebuildHonorsTheRetentionLimitInTheMetadata(t *testing.T) {
	c := newBalancedCluster(t, "- - - -")
	c.createOn(1, 1, 2, 3)
	c.setClusterConfig("log.retention.disk.percent", "50")
	c.fence(3)
	c.wantSettled(1, 1, 1, 0)
	c.setClusterConfig("log.retention.disk.percent", "90")
	c.wantSettled(1, 1, 0, 1)
}

func TestDisplacedExplicitPlacementIsSpreadAgain(t *testing.T) {
	c := newRebuildingCluster(t, "a b c b")
	c.wantSettled(1, 1, 0, 1)
	c.heartbeat(3)
	c.balancer = NewBalancer(c.testCluster.rules)
	if c.settle(); sharedRacks(c.tracker.Image(), c.partition().Replicas) > 0 {
		t.Errorf("%+v", c.partition())
	}
	c.reassign(planner.Chosen, 0, 1, 1, 2, 4)
	c.wantSettled(1, 1, 0, 1)
}

func TestStaleMovesDoNotStart(t *testing.T) {
	c := newBalancedCluster(t, "- - -")
	c.createOn(2, 1, 2)
	c.fence(2)
	c.after(0)
	c.now = c.now.Add(replacementDelay)
	planned := c.tracker.Image()
	r := c.balancer.Plan(&Survey{Image: planned, Now: c.now})
	c.reassign(planner.Chosen, 0, 1, 2, 1)
	if _, started := c.testCluster.rules.StartMoves(planned, c.tracker.Image(), r.Start); len(started) != 1 || started[0].Index != 1 {
		t.Errorf("after a reassignment: %+v", started)
	}
	c.fence(3)
	if _, started := c.testCluster.rules.StartMoves(planned, c.tracker.Image(), r.Start); len(started) > 0 {
		t.Errorf("after the target has failed: %+v", started)
	}
}

// A drained node gets neither new partitions nor replacement replicas, and the controller empties it.
func TestDrainedSetting(t *testing.T) {
	c := newBalancedCluster(t, "- - - -")
	c.setClusterConfig("cluster.drained", "3")
	c.create(TopicSpec{Name: "t", Partitions: 20, Replication: 3})
	c.fence(4)
	c.wantSettled(20, 20, 0, 20)
	c.setClusterConfig("cluster.drained", "")
	c.wantSettled(20, 20, 20, 0)
	c.heartbeat(4)
	c.setClusterConfig("cluster.drained", "2")
	c.wantSettled(20, 0, 20, 20)
}

// A node in maintenance mode is not replaced.
func TestMaintenanceSetting(t *testing.T) {
	c := newBalancedCluster(t, "- - - -")
	c.createOn(4, 1, 2, 3)
	c.setClusterConfig("cluster.maintenance", fmt.Sprintf("9:1,2:%d", c.now.Add(time.Hour).UnixMilli()))
	c.fence(2)
	if len(c.after(time.Hour-time.Millisecond)) > 0 || len(c.after(time.Millisecond)) == 0 {
		t.Errorf("%+v", c.status)
	}
}

// What a tool has placed stays until the planner places it again, and the mark goes with the topic.
func TestExplicitPlacementsAreNotBalanced(t *testing.T) {
	c := newBalancedCluster(t, "- - -")
	c.createOn(6, 1)
	c.wantSettled(6, 0, 0)
	c.reassign(planner.Adjusted, 0, 6, 2)
	c.wantSettled(0, 6, 0)
	c.reassign(planner.Planned, 0, 6, 2)
	c.wantSettled(2, 2, 2)
	c.reassign(planner.Chosen, 0, 6, 3)
	c.wantSettled(0, 0, 6)
	records, _, _ := c.testCluster.rules.CreatePartitions(c.tracker.Image(), []PartitionIncrease{{Topic: "t", Count: 7, Assignment: [][]model.NodeID{{3}}}})
	c.apply(records)
	c.wantSettled(0, 0, 7)
	id := c.tracker.Image().Topic("t").ID
	records, _ = c.testCluster.rules.DeleteTopics(c.tracker.Image(), []model.TopicID{id})
	if c.apply(records); c.tracker.Image().Config(placementResource(id)) != nil {
		t.Error("the marks outlive their topic")
	}
}

// A cluster from an earlier release only rebuilds replicas, until an operator chooses a mode.
func TestUpgradedClusterIsNotBalanced(t *testing.T) {
	c := newBalancedCluster(t, "- -")
	c.apply([]metadata.Record{{Message: metadata.ConfigRecord(markerResource, balancerMarkerKey, nil)}})
	c.create(TopicSpec{Name: "t", Partitions: 6, Replication: 2})
	c.join(3, "-")
	if c.wantSettled(6, 6, 0); c.status.Mode != planner.Replace || len(c.status.Findings) == 0 {
		t.Errorf("%+v", c.status)
	}
	c.fence(2)
	c.wantSettled(6, 0, 6)
	c.heartbeat(2)
	c.setClusterConfig("cluster.balancer", "balance")
	c.wantSettled(4, 4, 4)
}

// A broker that is down for less than the delay finds its replicas where it left them, although the cluster is uneven.
func TestBalancingWaitsForARestart(t *testing.T) {
	c := newBalancedCluster(t, "- -")
	c.create(TopicSpec{Name: "t", Partitions: 6, Replication: 1})
	c.join(3, "-")
	c.fence(2)
	for range 9 {
		if moves := c.after(time.Minute); len(moves) > 0 {
			t.Fatalf("%+v", moves)
		}
	}
}

func TestTrafficIsDerivedFromGrowth(t *testing.T) {
	var h loadHistory
	now, traffic := time.Unix(1e9, 0), int64(0)
	for i := range int64(40) {
		bytes := i % 10 * 30_000 // Retention empties the log every five minutes.
		c := &planner.Cluster{Partitions: []planner.Partition{{Leader: 1, Bytes: bytes, Logs: []planner.Log{{Node: 1, Bytes: bytes}}}}}
		h.update(c, []partitionKey{{}}, now.Add(time.Duration(i)*idleInterval))
		if traffic = c.Partitions[0].Traffic; i < 30 && traffic != 0 {
			t.Errorf("%d bytes per second after only %d samples", traffic, i)
		}
	}
	if traffic != 1000 {
		t.Errorf("%d bytes per second", traffic)
	}
}
