package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/ops/balance"
	"github.com/barnabas-log/barnabas/internal/ops/health"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// layout is a cluster's replica placement and the nodes available for replicas.
type layout struct {
	all    []*health.Node
	nodes  []balance.Node
	parts  []balance.Partition
	fenced map[model.NodeID]bool // Whether each node is fenced.
	// leader maps each partition to its leader, or to model.NoNode. A leaderless partition cannot be reassigned
	// because there is no source to replicate from.
	leader map[model.Partition]model.NodeID
	moving map[model.Partition][]int32 // Ongoing reassignments and their removing replicas.
	chains config.Cluster              // Only the chains are set. They pin their topics to nodes.
	// chainsKept is true if the chains come from cluster metadata and not from configuration files.
	chainsKept bool
}

// survey fetches everything that a reassignment plan needs.
func survey(ctx context.Context, m *cluster.Map) (*layout, error) {
	l := &layout{fenced: map[model.NodeID]bool{}, leader: map[model.Partition]model.NodeID{}}
	// List reassignments first, so that one that completes in between is not missed.
	moving, err := reassignments(ctx, m)
	if err != nil {
		return nil, err
	}
	l.moving = moving
	meta, err := m.Metadata(ctx, nil, false)
	if err != nil {
		return nil, err
	}
	nodes, err := health.Nodes(ctx, m, time.Now())
	if err != nil {
		return nil, err
	}
	l.all = nodes
	unwritable := unwritableNodes(ctx, m, nodes)
	for _, n := range nodes {
		l.fenced[n.ID] = n.Fenced
		l.nodes = append(l.nodes, balance.Node{ID: n.ID, Rack: n.Rack, Closed: n.Fenced || n.Drained || unwritable[n.ID]})
	}
	if l.chains.Chains, l.chainsKept, err = chainsOf(ctx, m); err != nil {
		return nil, err
	}
	sizes := l.sizes(ctx, m)
	for i := range meta.Topics {
		t := &meta.Topics[i]
		for _, p := range t.Partitions {
			id := model.Partition{Topic: *t.Name, Index: p.PartitionIndex}
			l.leader[id] = model.NodeID(p.LeaderID)
			x := balance.Partition{Partition: id, Bytes: sizes[id]}
			for _, n := range p.ReplicaNodes {
				if !slices.Contains(l.moving[id], n) {
					x.Replicas = append(x.Replicas, model.NodeID(n))
				}
			}
			l.parts = append(l.parts, x)
		}
	}
	return l, nil
}

// unwritableNodes returns the brokers whose log directories are all full, stalled or offline. New replicas would never catch
// up there. If the controller does not report directories, no broker is excluded.
func unwritableNodes(ctx context.Context, b cluster.Broker, nodes []*health.Node) map[model.NodeID]bool {
	ctx, cancel := context.WithTimeout(ctx, sizePatience)
	defer cancel()
	h := &health.Cluster{Nodes: slices.Clone(nodes)}
	if _, err := h.Quorum(ctx, b); err != nil {
		return nil
	}
	unwritable := map[model.NodeID]bool{}
	for _, n := range nodes {
		unwritable[n.ID] = len(n.LogDirs) > 0 && !slices.ContainsFunc(n.LogDirs, func(d health.LogDir) bool { return d.State == health.DirOnline })
	}
	return unwritable
}

// reassignments returns the partitions being reassigned and their removing replicas.
func reassignments(ctx context.Context, m *cluster.Map) (map[model.Partition][]int32, error) {
	r, err := ask[*wire.ListPartitionReassignmentsResponse](ctx, anyBroker{m}, wire.NewListPartitionReassignmentsRequest())
	if err == nil {
		err = refusal(r.ErrorCode, r.ErrorMessage)
	}
	if err != nil {
		return nil, err
	}
	out := map[model.Partition][]int32{}
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			out[model.Partition{Topic: t.Name, Index: p.PartitionIndex}] = p.RemovingReplicas
		}
	}
	return out, nil
}

// sizePatience is the timeout for a node to report replica sizes, so that a hung node does not block the plan.
const sizePatience = 5 * time.Second

// sizes returns the size in bytes of each partition's largest replica. A node that does not respond gets no new
// replicas.
func (l *layout) sizes(ctx context.Context, m *cluster.Map) map[model.Partition]int64 {
	out := map[model.Partition]int64{}
	for i := range l.nodes {
		n := &l.nodes[i]
		if l.fenced[n.ID] {
			continue
		}
		dirs, err := logDirs(ctx, m, n.ID)
		n.Closed = n.Closed || err != nil
		for _, d := range dirs {
			for _, t := range d.Topics {
				for _, p := range t.Partitions {
					id := model.Partition{Topic: t.Name, Index: p.PartitionIndex}
					out[id] = max(out[id], p.PartitionSize)
				}
			}
		}
	}
	return out
}

func logDirs(ctx context.Context, m *cluster.Map, id model.NodeID) ([]wire.DescribeLogDirsResponseDescribeLogDirsResult, error) {
	ctx, cancel := context.WithTimeout(ctx, sizePatience)
	defer cancel()
	b, err := m.Node(ctx, id)
	if err != nil {
		return nil, err
	}
	q := wire.NewDescribeLogDirsRequest()
	q.Topics = nil // All of them.
	r, err := ask[*wire.DescribeLogDirsResponse](ctx, b, q)
	if err != nil {
		return nil, err
	}
	return r.Results, nil
}

// check returns an error that names the nodes there are if one is not there.
func (l *layout) check(id model.NodeID) error {
	if _, there := l.fenced[id]; there {
		return nil
	}
	return noNode(id, l.all)
}

// takeLeaderless takes out the partitions that cannot move.
func (l *layout) takeLeaderless() (taken []balance.Partition) {
	l.parts = slices.DeleteFunc(l.parts, func(p balance.Partition) bool {
		dead := l.leader[p.Partition] == model.NoNode
		if dead {
			taken = append(taken, p)
		}
		return dead
	})
	return taken
}

// mover executes a plan a few partitions at a time, so that an interrupted run settles quickly.
type mover struct {
	flags   *clientFlags
	plan    []balance.Move
	begun   map[model.Partition]bool
	refused []error
}

const (
	// maxMoving is the maximum number of concurrent reassignments.
	maxMoving = 50
	// progressEvery is the interval between progress reports.
	progressEvery = 5 * time.Second
)

// move executes a plan and waits for its reassignments, and those in begun, to complete.
func (f *clientFlags) move(cmd *cobra.Command, plan []balance.Move, begun []model.Partition, at rate) error {
	if at == 0 {
		return f.moveAll(cmd, plan, begun)
	}
	topics := map[string]bool{}
	for _, id := range append(partitionsOf(plan), begun...) {
		topics[id.Topic] = true
	}
	held := slices.Sorted(maps.Keys(topics))
	if err := f.throttle(cmd.Context(), held, at); err != nil {
		return err
	}
	err := f.moveAll(cmd, plan, begun)
	if cmd.Context().Err() != nil {
		return err // Ongoing reassignments stay throttled.
	}
	return errors.Join(err, f.throttle(cmd.Context(), held, 0))
}

func partitionsOf(plan []balance.Move) []model.Partition {
	out := make([]model.Partition, len(plan))
	for i, m := range plan {
		out[i] = m.Partition.Partition
	}
	return out
}

func (f *clientFlags) moveAll(cmd *cobra.Command, plan []balance.Move, begun []model.Partition) error {
	r := &mover{flags: f, plan: slices.Clone(plan), begun: map[model.Partition]bool{}}
	for _, id := range begun {
		r.begun[id] = true
	}
	total, said := len(plan)+len(begun), time.Now()
	slices.SortStableFunc(r.plan, func(a, b balance.Move) int { return min(len(a.New()), 1) - min(len(b.New()), 1) }) // Moves that add no replica go first.
	for {
		err := f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
			return cluster.Retry(ctx, func() error { return r.step(ctx, m) })
		})
		left := len(r.begun) + len(r.plan)
		switch {
		case cmd.Context().Err() != nil:
			fmt.Fprintf(cmd.ErrOrStderr(), "interrupted: %d of %s done, and %d continue in the background; run the same command again for the rest\n",
				total-left, count(total, "partition"), len(r.begun))
			return cmd.Context().Err()
		case err != nil:
			return err
		case left == 0:
			return errors.Join(append(r.refused, f.prefer(cmd.Context(), partitionsOf(plan)))...)
		case time.Since(said) >= progressEvery:
			said = time.Now()
			fmt.Fprintf(cmd.ErrOrStderr(), "%d of %s done\n", total-left, count(total, "partition"))
		}
		pause(cmd.Context(), lookAgain)
	}
}

// step collects completed reassignments and starts the next ones.
func (r *mover) step(ctx context.Context, m *cluster.Map) error {
	going, err := reassignments(ctx, m)
	if err != nil {
		return err
	}
	maps.DeleteFunc(r.begun, func(id model.Partition, _ bool) bool {
		_, moves := going[id]
		return !moves
	})
	n := 0
	for copying := len(r.begun); n < len(r.plan) && copying < maxMoving; n++ {
		copying += min(len(r.plan[n].New()), 1)
	}
	if n == 0 {
		return nil
	}
	refused, err := r.flags.reassign(ctx, m, requestOf(r.plan[:n]))
	if err != nil {
		return err
	}
	r.refused = append(r.refused, refused...) // A rejected partition does not hold up the others.
	for _, x := range r.plan[:n] {
		r.begun[x.Partition.Partition] = true
	}
	r.plan = r.plan[n:]
	return nil
}

func requestOf(moves []balance.Move) *wire.AlterPartitionReassignmentsRequest {
	q := wire.NewAlterPartitionReassignmentsRequest()
	at := map[string]int{}
	for _, x := range moves {
		i, known := at[x.Topic]
		if !known {
			i = len(q.Topics)
			at[x.Topic] = i
			q.Topics = append(q.Topics, wire.AlterPartitionReassignmentsRequestReassignableTopic{Name: x.Topic})
		}
		q.Topics[i].Partitions = append(q.Topics[i].Partitions, wire.AlterPartitionReassignmentsRequestReassignablePartition{
			PartitionIndex: x.Index, Replicas: numbers(x.Replicas),
		})
	}
	return q
}

// numbers converts node ids for a request. An empty list becomes null, which cancels a reassignment.
func numbers(ids []model.NodeID) []int32 {
	if ids == nil {
		return nil
	}
	out := make([]int32, len(ids))
	for i, n := range ids {
		out[i] = int32(n)
	}
	return out
}

// prefer runs a preferred leader election for the partitions.
func (f *clientFlags) prefer(ctx context.Context, parts []model.Partition) error {
	if len(parts) == 0 {
		return nil
	}
	q := wire.NewElectLeadersRequest()
	at := map[string]int{}
	for _, x := range parts {
		i, known := at[x.Topic]
		if !known {
			i = len(q.TopicPartitions)
			at[x.Topic] = i
			q.TopicPartitions = append(q.TopicPartitions, wire.ElectLeadersRequestTopicPartitions{Topic: x.Topic})
		}
		q.TopicPartitions[i].Partitions = append(q.TopicPartitions[i].Partitions, x.Index)
	}
	return f.with(ctx, func(ctx context.Context, m *cluster.Map) error {
		q.TimeoutMs = timeLeft(ctx)
		r, err := f.controller(ctx, m, q)
		if err != nil {
			return err
		}
		// Per-partition errors are ignored because the cluster also rebalances leaders itself.
		return refusal(r.(*wire.ElectLeadersResponse).ErrorCode, nil)
	})
}
