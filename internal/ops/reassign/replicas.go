package reassign

import (
	"context"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/lib/usage"
	"github.com/barnabas-log/barnabas/internal/ops/balance"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// PlanMoves plans to give partitions exactly the listed replicas, with the preferred leader first. It does not change the
// cluster: pass the result to [Execute].
func PlanMoves(ctx context.Context, a *admin.Client, targets map[model.Partition][]model.NodeID) (Plan, error) {
	l, err := ReadLayout(ctx, a)
	if err != nil {
		return Plan{}, err
	}
	for id := range targets {
		if _, exists := l.leader[id]; !exists {
			return Plan{}, fmt.Errorf("there is no partition %s", id)
		}
	}
	return l.plan(func(p balance.Partition) ([]model.NodeID, error) {
		return targets[p.Partition], l.checkReplicas(p, targets[p.Partition])
	})
}

func (l *Layout) checkReplicas(p balance.Partition, replicas []model.NodeID) error {
	for i, id := range replicas {
		if err := l.CheckNode(id); err != nil {
			return err
		}
		if slices.Contains(replicas[:i], id) {
			return fmt.Errorf("node %d is named twice for %s", id, p.Partition)
		}
		// The reassignment would never complete.
		if !slices.Contains(p.Replicas, id) && slices.ContainsFunc(l.targets, func(n balance.Node) bool { return n.ID == id && n.Closed }) {
			return fmt.Errorf("node %d cannot take a replica of %s: it is down or drained, or its disks are not writable", id, p.Partition)
		}
	}
	return nil
}

// PlanReplicationFactor plans to raise or lower the replication factor of topics. No leader loses its replica. It does
// not change the cluster: pass the result to [Execute].
func PlanReplicationFactor(ctx context.Context, a *admin.Client, topics []string, factor int) (Plan, error) {
	if factor < 1 {
		return Plan{}, usage.Errorf("replication factor %d: want 1 or more", factor)
	}
	l, err := ReadLayout(ctx, a)
	if err != nil {
		return Plan{}, err
	}
	for _, topic := range topics {
		if _, exists := l.leader[model.Partition{Topic: topic}]; !exists {
			return Plan{}, fmt.Errorf("topic %s: %w", topic, wire.UnknownTopicOrPartition)
		}
	}
	placer := newPlacer()
	for _, n := range l.targets {
		placer.addNode(n)
	}
	for _, p := range l.Partitions {
		placer.count(p.Replicas)
	}
	return l.plan(func(p balance.Partition) ([]model.NodeID, error) {
		switch {
		case !slices.Contains(topics, p.Topic):
			return nil, nil
		case len(p.Replicas) >= factor:
			return placer.shrink(p.Replicas, l.inSync[p.Partition], l.leader[p.Partition], factor), nil
		}
		if err := placer.checkFactor(factor); err != nil {
			return nil, err
		}
		return placer.extend(p.Replicas, factor), nil
	})
}

// plan calls target for each partition, which returns its new replicas, or nil to leave it alone.
func (l *Layout) plan(target func(balance.Partition) ([]model.NodeID, error)) (plan Plan, _ error) {
	for _, p := range l.Partitions {
		replicas, err := target(p)
		_, moving := l.Moving[p.Partition]
		switch unchanged := slices.Equal(replicas, p.Replicas); {
		case err != nil:
			return Plan{}, err
		case unchanged && moving:
			plan.InProgress = append(plan.InProgress, p.Partition)
		case unchanged || replicas == nil:
		case l.ChainOf(p.Topic) != nil:
			return Plan{}, fmt.Errorf("topic %s belongs to chain %s, which decides its replicas: use barnabas chain", p.Topic, l.ChainOf(p.Topic).Name)
		case l.leader[p.Partition] == model.NoNode:
			return Plan{}, fmt.Errorf("%s has no leader to replicate from: start the nodes that were last in its ISR", p.Partition)
		default:
			move := balance.Move{Partition: p, From: p.Replicas}
			move.Replicas = replicas
			plan.Moves = append(plan.Moves, move)
		}
	}
	return plan, nil
}
