// Package survey describes a snapshot of a cluster to the planner. It works with Kafka too, which merely reports less. It neither plans
// nor changes anything.
//
// Most of its tests are in internal/cli and internal/test/simulation.
package survey

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/model"
)

// Survey is a cluster as a client sees it. It lacks the topics that the client may not describe.
type Survey struct {
	Cluster *planner.Cluster
	// Policy is the controller's. Without a balancer its mode is off, and its delay is the default.
	Policy planner.Policy
	// Balancer is nil if the controller is Kafka or an earlier release, or did not respond.
	Balancer *planner.Status
	// Unlisted counts each node's logs whose partitions are not in Cluster.
	Unlisted map[model.NodeID]int
	// Silent has the error of each live broker that was asked for its log directories, and has not responded.
	Silent map[model.NodeID]error
}

// Balancer returns the state of the controller's balancer, or nil if it has none.
func Balancer(ctx context.Context, b cluster.Broker) (*planner.Status, error) {
	quorum, err := snapshot.DescribeQuorum(ctx, b, snapshot.QuorumParts{Balancer: true})
	if errors.Is(err, conn.ErrUnsupported) { // Kafka with ZooKeeper has no quorum.
		return nil, nil
	}
	return BalancerIn(quorum), err
}

// BalancerIn is [Balancer] for a quorum that has been described. It may be nil.
func BalancerIn(quorum *snapshot.Quorum) *planner.Status {
	s := new(planner.Status)
	if quorum == nil || json.Unmarshal(quorum.Balancer, s) != nil {
		return nil
	}
	return s
}

// defaultReplacementDelay is the default of replica.replacement.delay.ms.
const defaultReplacementDelay = 10 * time.Minute

// Of describes a snapshot, which must have its reassignments. If a partition's reassignment has completed after the metadata was read, it
// seems to have extra replicas. So a caller that moves replicas lists the reassignments before it takes the snapshot.
func Of(taken *snapshot.Snapshot, now time.Time) *Survey {
	s := &Survey{Cluster: &planner.Cluster{Nodes: nodesOf(taken, now)}, Balancer: BalancerIn(taken.Controller.Quorum)}
	addVoters(s.Cluster, taken.Controller.Quorum)
	addPartitions(s.Cluster, taken)
	s.Policy = (planner.Policy{Mode: planner.Off, ReplacementDelay: defaultReplacementDelay})
	if taken.HasSizes {
		s.addSizes(taken.LogDirs)
	}
	if s.Balancer != nil {
		s.Policy = s.Balancer.Policy
		s.Cluster.Add(&s.Balancer.Facts)
	}
	return s
}

func (s *Survey) addSizes(dirs *snapshot.LogDirs) {
	s.Unlisted, s.Silent = s.Cluster.AddLogDirs(dirs.Of), map[model.NodeID]error{}
	for _, failure := range dirs.Failed {
		if s.Cluster.Node(failure.Node) != nil {
			s.Silent[failure.Node] = failure.Err
		}
	}
}

func nodesOf(taken *snapshot.Snapshot, now time.Time) (nodes []planner.Node) {
	for _, n := range taken.Nodes {
		nodes = append(nodes, planner.Node{ID: n.ID, Rack: n.Rack, Down: n.IsFenced, Drained: n.IsDrained, Maintenance: now.Before(n.MaintenanceEnd)})
	}
	return nodes
}

// controllerFetchTimeout is how long a dedicated controller may go without fetching before it counts as down. Controllers fetch twice
// a second and send no heartbeats.
const controllerFetchTimeout = 3 * time.Second

// IsControllerDown reports whether a dedicated controller has stopped fetching the metadata log.
func IsControllerDown(quorum *snapshot.Quorum, id int32) bool {
	var latest, own int64 // Both are from the leader's clock.
	for _, member := range slices.Concat(quorum.Log().CurrentVoters, quorum.Log().Observers) {
		latest = max(latest, member.LastFetchTimestamp)
		if member.ReplicaID == id {
			own = max(own, member.LastFetchTimestamp)
		}
	}
	return latest-own > controllerFetchTimeout.Milliseconds()
}

func addVoters(c *planner.Cluster, quorum *snapshot.Quorum) {
	if quorum == nil {
		return
	}
	for _, v := range quorum.Log().CurrentVoters {
		id := model.NodeID(v.ReplicaID)
		if c.Node(id) == nil {
			c.Nodes = append(c.Nodes, planner.Node{ID: id, ControllerOnly: true, Down: IsControllerDown(quorum, v.ReplicaID)})
		}
		c.Node(id).Voter = true
	}
	for _, x := range quorum.Nodes {
		if n := c.Node(model.NodeID(x.NodeID)); n != nil && n.ControllerOnly {
			n.Rack = x.Rack
		}
	}
}

func addPartitions(c *planner.Cluster, taken *snapshot.Snapshot) {
	for _, t := range taken.Metadata.Topics {
		if t.Name == nil || t.ErrorCode != 0 { // A topic that is being created or deleted has nothing to move.
			continue
		}
		first := len(c.Partitions)
		for _, x := range t.Partitions {
			p := planner.Partition{
				Partition: model.Partition{Topic: *t.Name, Index: x.PartitionIndex},
				Replicas:  snapshot.NodeIDs(x.ReplicaNodes), ISR: snapshot.NodeIDs(x.IsrNodes), Leader: model.NodeID(x.LeaderID),
			}
			p.Offline = slices.DeleteFunc(snapshot.NodeIDs(x.OfflineReplicas), func(id model.NodeID) bool { return c.Node(id) == nil || c.Node(id).Down })
			if m, isMoving := taken.Controller.Moving[p.Partition]; isMoving {
				p.Adding, p.Removing = slices.Clone(m.Adding), slices.Clone(m.Removing)
				p.Replicas = slices.DeleteFunc(slices.Clone(m.Replicas), func(n model.NodeID) bool { return slices.Contains(p.Removing, n) })
			}
			c.Partitions = append(c.Partitions, p)
		}
		slices.SortFunc(c.Partitions[first:], func(a, b planner.Partition) int { return cmp.Compare(a.Index, b.Index) })
	}
}
