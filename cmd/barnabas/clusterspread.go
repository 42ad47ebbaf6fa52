package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/health"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// minISRKey is the setting for the minimum ISR size that acks=all writes require.
const minISRKey = "min.insync.replicas"

func newClusterSpreadCmd(f *clientFlags) *cobra.Command {
	var copies int
	cmd := &cobra.Command{
		Use:   "spread [TOPIC…]",
		Short: "Increase the replication factor of topics",
		Long: `Increase the replication factor of the named topics, or of all non-internal topics, to --copies. Topics created while the cluster
had one node have one replica. New replicas go to other racks first, then to the least loaded nodes. Leaders do not change.

The command waits until the replicas are in sync. It then sets min.insync.replicas=2 on topics that have three or more replicas
and do not override it, so that one node can fail without data loss or downtime. If the command is interrupted, the reassignments
continue, but you must run it again to apply that setting.

A partition without a leader cannot get new replicas. The command names it, and fails if it still has no leader after --timeout.`,
		Example: "  barnabas cluster spread\n  barnabas cluster spread letters audit --copies 3",
		Args:    args(cobra.ArbitraryArgs),
		ValidArgsFunction: func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
			return f.completeTopics(cmd, nil, word)
		},
		RunE: func(cmd *cobra.Command, topics []string) error {
			if copies < 2 {
				return usage("--copies %d: want 2 or more", copies)
			}
			if len(topics) == 0 {
				topics = nil // All of them.
			}
			return f.spread(cmd, topics, copies)
		},
	}
	cmd.Flags().IntVar(&copies, "copies", 3, "target replication factor")
	return cmd
}

// spreadReport is what cluster spread prints.
type spreadReport struct {
	Topics     []string `json:"topics"`
	Partitions int      `json:"partitions"` // Partitions that gained replicas.
	Copies     int      `json:"copies"`
}

func (s *spreadReport) show(out io.Writer) error {
	_, err := fmt.Fprintf(out, "added replicas to %s of %s\n", count(s.Partitions, "partition"), count(len(s.Topics), "topic"))
	return err
}

// spreadRun is the state of one cluster spread command.
type spreadRun struct {
	flags  *clientFlags
	names  []string // The topics that the user named, or nil for all.
	copies int
	// topics has the topics that still exist, and whether each is finished. It is nil before the first step.
	topics     map[string]bool
	reassigned map[model.Partition]bool
	// catchingUp and leaderless are the partitions that the last step found with too few in-sync replicas.
	catchingUp, leaderless []string
}

func (f *clientFlags) spread(cmd *cobra.Command, names []string, copies int) error {
	r := &spreadRun{flags: f, names: names, copies: copies, reassigned: map[model.Partition]bool{}}
	reported, progressed, hadLeaderless := time.Now(), time.Now(), false
	for {
		if err := f.with(cmd.Context(), r.step); err != nil {
			return err
		}
		if len(r.catchingUp) > 0 {
			progressed = time.Now()
		}
		switch {
		case len(r.catchingUp)+len(r.leaderless) == 0:
			report := r.report()
			return f.print(cmd.OutOrStdout(), report, report.show)
		case time.Since(progressed) >= f.timeout:
			return fmt.Errorf("cannot add replicas to %s without a leader (%s): start the nodes that have their replicas, and run the command again",
				count(len(r.leaderless), "partition"), abbreviate(r.leaderless))
		case time.Since(reported) >= progressEvery || len(r.leaderless) > 0 && !hadLeaderless:
			reported, hadLeaderless = time.Now(), len(r.leaderless) > 0
			r.printProgress(cmd.ErrOrStderr())
		}
		if pause(cmd.Context(), lookAgain); cmd.Context().Err() != nil {
			return cmd.Context().Err()
		}
	}
}

func (r *spreadRun) printProgress(out io.Writer) {
	if len(r.leaderless) > 0 {
		fmt.Fprintf(out, "waiting for a leader of %s\n", abbreviate(r.leaderless))
	}
	if len(r.catchingUp) > 0 {
		fmt.Fprintf(out, "waiting for %d in-sync replicas of %s\n", r.copies, abbreviate(r.catchingUp))
	}
}

func (r *spreadRun) report() *spreadReport {
	report := &spreadReport{Topics: append([]string{}, slices.Sorted(maps.Keys(r.topics))...), Copies: r.copies}
	for p := range r.reassigned {
		if r.topics[p.Topic] {
			report.Partitions++
		}
	}
	return report
}

// step adds replicas to the partitions that can take them now, and finishes the topics whose replicas are in sync.
func (r *spreadRun) step(ctx context.Context, m *cluster.Map) error {
	meta, err := m.Metadata(ctx, r.names, false)
	if err != nil {
		return err
	}
	first := r.topics == nil
	if err := r.trackTopics(meta); err != nil {
		return err
	}
	if first { // Checks the number of nodes before any topic is changed.
		if err := r.addReplicas(ctx, m, meta); err != nil {
			return err
		}
	}
	needsReplicas := false
	r.catchingUp, r.leaderless = nil, nil
	for i := range meta.Topics {
		t := &meta.Topics[i]
		if finished, tracked := r.topics[*t.Name]; finished || !tracked {
			continue
		}
		ready := true
		for _, p := range t.Partitions {
			name := model.Partition{Topic: *t.Name, Index: p.PartitionIndex}.String()
			switch {
			case len(p.IsrNodes) >= r.copies:
				continue
			case model.NodeID(p.LeaderID) == model.NoNode:
				r.leaderless = append(r.leaderless, name)
			default:
				r.catchingUp = append(r.catchingUp, name)
			}
			ready, needsReplicas = false, needsReplicas || r.canExtend(*t.Name, p)
		}
		if ready {
			if err := r.finish(ctx, m, *t.Name); err != nil {
				return err
			}
		}
	}
	if !needsReplicas {
		return nil
	}
	return r.addReplicas(ctx, m, meta)
}

// trackTopics selects the topics at the first step, and later drops those that were deleted.
func (r *spreadRun) trackTopics(meta *wire.MetadataResponse) error {
	topics := map[string]bool{}
	for i := range meta.Topics {
		t := &meta.Topics[i]
		finished, tracked := r.topics[*t.Name]
		err := refusal(t.ErrorCode, nil)
		switch {
		case r.topics != nil && (!tracked || errors.Is(err, wire.UnknownTopicOrPartition)):
		case err != nil:
			return fmt.Errorf("topic %s: %w", *t.Name, err)
		case !t.IsInternal || slices.Contains(r.names, *t.Name): // The controller extends internal topics by itself.
			topics[*t.Name] = finished
		}
	}
	r.topics = topics
	return nil
}

// canExtend reports whether a partition should be reassigned now. A leaderless one must wait: its new replicas would be
// empty, and an unclean election could choose one of them.
func (r *spreadRun) canExtend(topic string, p wire.MetadataResponsePartition) bool {
	_, tracked := r.topics[topic]
	return tracked && len(p.ReplicaNodes) < r.copies && model.NodeID(p.LeaderID) != model.NoNode &&
		!r.reassigned[model.Partition{Topic: topic, Index: p.PartitionIndex}]
}

func (r *spreadRun) addReplicas(ctx context.Context, m *cluster.Map, meta *wire.MetadataResponse) error {
	nodes, err := health.Nodes(ctx, m, time.Now())
	if err != nil {
		return err
	}
	unwritable := unwritableNodes(ctx, m, nodes)
	brokers := slices.DeleteFunc(slices.Clone(meta.Brokers), func(b wire.MetadataResponseBroker) bool {
		return slices.ContainsFunc(nodes, func(n *health.Node) bool { return n.ID == model.NodeID(b.NodeID) && (n.Drained || unwritable[n.ID]) })
	})
	if len(brokers) < r.copies {
		return fmt.Errorf("replication factor %d needs as many nodes, but there are %d", r.copies, len(brokers))
	}
	q := newSpreader(brokers).plan(meta, r.copies, r.canExtend)
	if len(q.Topics) == 0 {
		return nil
	}
	for _, t := range q.Topics {
		for _, p := range t.Partitions {
			r.reassigned[model.Partition{Topic: t.Name, Index: p.PartitionIndex}] = true
		}
	}
	refused, err := r.flags.reassign(ctx, m, q)
	return errors.Join(append(refused, err)...)
}

// reassign submits reassignments and returns the errors of single partitions. A topic that was deleted since the plan was made
// has nothing left to move, which is not an error.
func (f *clientFlags) reassign(ctx context.Context, m *cluster.Map, q *wire.AlterPartitionReassignmentsRequest) (refused []error, err error) {
	answer, err := f.controller(ctx, m, q)
	if err != nil {
		return nil, err
	}
	r, ok := answer.(*wire.AlterPartitionReassignmentsResponse)
	if !ok {
		return nil, fmt.Errorf("answered with %T", answer)
	}
	for _, t := range r.Responses {
		for _, p := range t.Partitions {
			if err := refusal(p.ErrorCode, p.ErrorMessage); err != nil && !errors.Is(err, wire.UnknownTopicOrPartition) {
				refused = append(refused, fmt.Errorf("%s-%d: %w", t.Name, p.PartitionIndex, err))
			}
		}
	}
	return refused, refusal(r.ErrorCode, r.ErrorMessage)
}

// finish sets min.insync.replicas=2 for a topic that now has three or more replicas in sync, unless the topic has its own value.
func (r *spreadRun) finish(ctx context.Context, m *cluster.Map, topic string) error {
	r.topics[topic] = true
	if r.copies < 3 {
		return nil
	}
	target := resource{kindTopic, topic}
	settings, err := describeConfig(ctx, m, target, describeOptions{keys: []string{minISRKey}})
	if err == nil && !slices.ContainsFunc(settings, target.own) {
		err = alterConfig(ctx, m, target, &alteration{set: []keyValue{{minISRKey, "2"}}})
	}
	if errors.Is(err, wire.UnknownTopicOrPartition) {
		delete(r.topics, topic)
		return nil
	}
	return err
}

// spreader tracks the replica count of each node.
type spreader struct {
	nodes []int32
	rack  map[int32]string
	has   map[int32]int
}

func newSpreader(brokers []wire.MetadataResponseBroker) *spreader {
	s := &spreader{rack: map[int32]string{}, has: map[int32]int{}}
	for _, b := range brokers {
		s.nodes = append(s.nodes, b.NodeID)
		if b.Rack != nil {
			s.rack[b.NodeID] = *b.Rack
		}
	}
	slices.Sort(s.nodes)
	return s
}

// plan assigns additional replicas to the selected partitions.
func (s *spreader) plan(meta *wire.MetadataResponse, copies int, selected func(string, wire.MetadataResponsePartition) bool) *wire.AlterPartitionReassignmentsRequest {
	for _, t := range meta.Topics {
		for _, p := range t.Partitions {
			for _, n := range p.ReplicaNodes {
				s.has[n]++
			}
		}
	}
	q := wire.NewAlterPartitionReassignmentsRequest()
	for i := range meta.Topics {
		t := &meta.Topics[i]
		x := wire.AlterPartitionReassignmentsRequestReassignableTopic{Name: *t.Name}
		for _, p := range t.Partitions {
			if selected(*t.Name, p) {
				x.Partitions = append(x.Partitions, wire.AlterPartitionReassignmentsRequestReassignablePartition{
					PartitionIndex: p.PartitionIndex, Replicas: s.more(slices.Clone(p.ReplicaNodes), copies),
				})
			}
		}
		if len(x.Partitions) > 0 {
			q.Topics = append(q.Topics, x)
		}
	}
	return q
}

// more adds nodes until the replication factor is reached. It prefers racks without a replica, then the nodes with
// the fewest replicas.
func (s *spreader) more(have []int32, copies int) []int32 {
	for len(have) < copies {
		near := func(n int32) int {
			return len(slices.DeleteFunc(slices.Clone(have), func(h int32) bool { return s.rack[h] != s.rack[n] }))
		}
		free := slices.DeleteFunc(slices.Clone(s.nodes), func(n int32) bool { return slices.Contains(have, n) })
		next := slices.MinFunc(free, func(a, b int32) int { return cmp.Or(cmp.Compare(near(a), near(b)), cmp.Compare(s.has[a], s.has[b])) })
		s.has[next]++
		have = append(have, next)
	}
	return have
}
