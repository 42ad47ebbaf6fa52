package reassign

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/health"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// DrainReport is the outcome of draining a node.
type DrainReport struct {
	Node       model.NodeID `json:"node"`
	Partitions int          `json:"partitions"`       // The number of partitions on the node at the start.
	Moved      int          `json:"moved"`            // Reassigned to other nodes.
	Stay       int          `json:"stay"`             // No target node is available.
	Leaderless int          `json:"leaderless"`       // No leader to replicate from.
	Hidden     int          `json:"hidden,omitempty"` // The caller may not describe their topics.

	dropReplicas bool
	// obstacle is why replicas stay although other nodes lack one, or "".
	obstacle planner.Obstacle
	// unelected are the partitions that the node leads although they prefer another. A drain that was ended early leaves such partitions.
	unelected []model.Partition
}

// remaining returns the number of replicas that cannot be moved.
func (r *DrainReport) remaining() int { return r.Stay + r.Leaderless + r.Hidden }

// Incomplete returns an error that explains why the node still has replicas, or nil if it has none. dropOption is
// the name of the option that drops those replicas.
func (r *DrainReport) Incomplete(dropOption string) error {
	switch {
	case r.Hidden > 0:
		return fmt.Errorf("node %d has %s of topics that you may not describe, so do not stop it or empty its disk: "+
			"run the command as a user with Describe on all topics", r.Node, phrase.Count(r.Hidden, "replica"))
	case r.Leaderless > 0:
		return fmt.Errorf("node %d has replicas of %s without a leader, which cannot be moved: start the nodes that were last in the ISR",
			r.Node, phrase.Count(r.Leaderless, "partition"))
	case r.obstacle == planner.NoRoom:
		return fmt.Errorf("cannot move %s off node %d: the other nodes' disks lack free space. Add a node or a disk, or delete data",
			phrase.Count(r.Stay, "partition"), r.Node)
	case r.obstacle != "":
		return fmt.Errorf("cannot move %s off node %d: %s", phrase.Count(r.Stay, "partition"), r.Node, r.obstacle.Explain())
	case r.Stay > 0 && r.dropReplicas:
		return fmt.Errorf("node %d has the only replica of %s, and no other node is up to take it", r.Node, phrase.Count(r.Stay, "partition"))
	case r.Stay > 0:
		return fmt.Errorf("cannot move %s off node %d: every other node that is up already has a replica. Add a node, or use %s",
			phrase.Count(r.Stay, "partition"), r.Node, dropOption)
	}
	return nil
}

// DrainEffects describes the replication factors that [Drain] would lower with dropReplicas.
func DrainEffects(ctx context.Context, a *admin.Client, id model.NodeID) ([]string, error) {
	l, err := ReadLayout(ctx, a)
	if err != nil {
		return nil, err
	}
	plan, _ := (&DrainReport{Node: id, dropReplicas: true}).plan(l)
	return ReplicationEffects(plan.Moves), nil
}

// PlanDrain returns the moves that [Drain] would start with if dropReplicas is false, and the expected report. It
// does not change the cluster.
func PlanDrain(ctx context.Context, a *admin.Client, id model.NodeID) (Plan, *DrainReport, error) {
	r := &DrainReport{Node: id}
	plan, hosted, err := r.planRound(ctx, a, true)
	if err != nil {
		return Plan{}, nil, err
	}
	r.Partitions = hosted
	r.Moved = r.Partitions - r.remaining()
	if r.Stay == r.Partitions {
		plan = Plan{}
	}
	return plan, r, nil
}

// Drain reassigns all movable replicas off a node, including replicas of partitions created meanwhile. The node gets
// no new replicas until [EndDrain], or until the drain is canceled. If no replica can move, none is changed. With
// dropReplicas, a replica is removed if every other node that is up and not drained has one, unless it is the partition's last.
func Drain(ctx context.Context, a *admin.Client, id model.NodeID, dropReplicas bool, o Options) (*DrainReport, error) {
	r := &DrainReport{Node: id, dropReplicas: dropReplicas}
	watch := &drainWatch{node: id}
	for first := true; ; first = false {
		var plan Plan
		unchanged := false
		err := o.Step(ctx, func(ctx context.Context) error {
			var hosted int
			err := cluster.Retry(ctx, func() (err error) {
				plan, hosted, err = r.planRound(ctx, a, first)
				return err
			})
			if err != nil || !first {
				return err
			}
			r.Partitions = hosted
			if unchanged = hosted > 0 && r.Stay+r.Hidden == hosted; unchanged {
				return nil
			}
			return setDrained(ctx, a, id, true)
		})
		if err != nil {
			return nil, err
		}
		r.Moved = max(0, r.Partitions-r.remaining())
		// The first round cannot be the last: the node could still get new replicas when it was planned.
		if unchanged {
			return r, electPreferred(ctx, a, r.unelected, o)
		}
		if !first && len(plan.Moves)+len(plan.InProgress) == 0 {
			err := o.Step(ctx, func(ctx context.Context) error { return endDrainThrottle(ctx, a, id) })
			return r, errors.Join(err, electPreferred(ctx, a, r.unelected, o))
		}

		plan.drain = watch
		if err := Execute(ctx, a, plan, o); err != nil {
			return nil, err
		}
	}
}

// planRound plans the next moves of a drain. If there are none, the controller must confirm that the node has no
// other replicas.
func (r *DrainReport) planRound(ctx context.Context, a *admin.Client, first bool) (plan Plan, hosted int, err error) {
	l, err := ReadLayout(ctx, a)
	if err == nil {
		err = l.CheckNode(r.Node)
	}
	if err != nil {
		return Plan{}, 0, err
	}
	var total int
	if total, r.Hidden, err = l.countReplicas(ctx, a, r.Node); err != nil {
		return Plan{}, 0, err
	}
	plan, hosted = r.plan(l)
	plan.Gaps = l.missingSizes()
	if !first && len(plan.Moves)+len(plan.InProgress) == 0 && total > hosted { // A broker's metadata may be behind.
		return Plan{}, 0, fmt.Errorf("node %d has %s, but the metadata lists %d: %w", r.Node, phrase.Count(total, "replica"), hosted, wire.ReplicaNotAvailable)
	}
	return plan, hosted, nil
}

// plan picks new nodes for the node's replicas, and counts the replicas.
func (r *DrainReport) plan(l *Layout) (plan Plan, hosted int) {
	result := planner.PlanDrain(l.survey.Cluster, r.Node, r.dropReplicas)
	plan = Plan{Moves: result.Moves, Origin: planner.Adjusted}
	r.Stay, r.Leaderless, r.obstacle, r.unelected = 0, 0, "", nil
	for _, f := range result.Findings {
		switch f.Obstacle {
		case "":
		case planner.NoLeader:
			r.Leaderless += f.Partitions
		case planner.NoNode:
			r.Stay += f.Partitions
		default:
			r.Stay, r.obstacle = r.Stay+f.Partitions, f.Obstacle
		}
	}
	for _, p := range l.survey.Cluster.Partitions {
		if slices.Contains(p.Replicas, r.Node) || slices.Contains(p.Removing, r.Node) {
			hosted++
		}
		if p.Leader == r.Node && p.Replicas[0] != r.Node {
			r.unelected = append(r.unelected, p.Partition)
		}
	}
	for id, m := range l.Moving {
		if slices.Contains(m.Removing, r.Node) {
			plan.InProgress = append(plan.InProgress, id)
		}
	}
	return plan, hosted + r.Hidden
}

// EndDrain lets a drained node receive replicas again. A [Drain] that is still running returns [ErrCanceled].
func EndDrain(ctx context.Context, a *admin.Client, id model.NodeID) error {
	nodes, err := health.Nodes(ctx, a.Cluster(), time.Now())
	if err == nil {
		err = checkNode(id, nodes)
	}
	if err != nil {
		return err
	}
	if err := setDrained(ctx, a, id, false); err != nil {
		return err
	}
	return endDrainThrottle(ctx, a, id)
}

// unfinishedDrains returns the drained nodes that have replicas which are moving off, or which can.
func unfinishedDrains(ctx context.Context, a *admin.Client) (unfinished []model.NodeID, _ error) {
	drained, err := drainedNodes(ctx, a.Cluster())
	if len(drained) == 0 {
		return nil, err
	}

	l, err := ReadPlacement(ctx, a)
	if err != nil {
		return nil, err
	}
	for _, id := range drained {
		plan, _ := (&DrainReport{Node: id}).plan(l)
		leavesNode := func(m planner.Move) bool { return !slices.Contains(m.Replicas, id) }
		if len(plan.InProgress) > 0 || slices.ContainsFunc(plan.Moves, leavesNode) {
			unfinished = append(unfinished, id)
		}
	}
	return unfinished, nil
}

// movesOffDrainedNodes returns the partitions whose reassignment removes a replica from a drained node.
func movesOffDrainedNodes(ctx context.Context, a *admin.Client) (map[model.Partition]bool, error) {
	drained, err := currentlyDrained(ctx, a)
	if err != nil {
		return nil, err
	}
	moving, err := a.Reassignments(ctx)
	if err != nil {
		return nil, adminerr.Cause(err)
	}

	found := map[model.Partition]bool{}
	for id, m := range moving {
		found[id] = slices.ContainsFunc(drained, func(n model.NodeID) bool { return slices.Contains(m.Removing, n) })
	}
	return found, nil
}

// drainedNodes returns the nodes that a broker knows to be drained.
func drainedNodes(ctx context.Context, b cluster.Broker) (drained []model.NodeID, _ error) {
	nodes, err := snapshot.Nodes(ctx, b)
	for _, n := range nodes {
		if n.IsDrained {
			drained = append(drained, n.ID)
		}
	}
	return drained, err
}

// currentlyDrained asks the controller, because another broker may not know yet that a drain has begun or ended.
func currentlyDrained(ctx context.Context, a *admin.Client) ([]model.NodeID, error) {
	controller, err := a.Cluster().Controller(ctx)
	if err != nil {
		return nil, err
	}
	return drainedNodes(ctx, controller)
}

// setDrained adds a node to the cluster's list of drained nodes or removes it. Kafka has no such list, so a drained Kafka
// broker may get new partitions.
func setDrained(ctx context.Context, a *admin.Client, id model.NodeID, drained bool) error {
	return ignoreUnknownList(setListed(ctx, a, snapshot.DrainedKey, id, drained))
}

// setListed adds a node to a cluster-wide setting that lists nodes, or removes it.
func setListed(ctx context.Context, a *admin.Client, key string, id model.NodeID, listed bool) error {
	entry := []dynconfig.Pair{{Key: key, Value: strconv.Itoa(int(id))}}
	change := &dynconfig.Alteration{Subtract: entry}
	if listed {
		change = &dynconfig.Alteration{Append: entry}
	}
	return dynconfig.Alter(ctx, a, dynconfig.BrokerDefaults(), change)
}

// ignoreUnknownList drops the error of setListed for a setting that Kafka or an earlier release does not have.
func ignoreUnknownList(err error) error {
	if errors.Is(err, wire.InvalidConfig) {
		return nil
	}
	return err
}
