package reassign

import (
	"context"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/internal/lib/basis"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/health"
	"github.com/barnabas-log/barnabas/model"
)

// BasisOf returns what a plan rests on: the nodes that may take replicas.
func BasisOf(nodes []*health.Node) basis.Basis {
	var targets []model.NodeID
	for _, n := range nodes {
		if !n.Fenced && !n.Drained {
			targets = append(targets, n.ID)
		}
	}
	return basis.Of("the nodes that may take replicas", targets)
}

// dropMovesToDrainedNodes removes the pending moves that would fill a node which was drained after the planner had chosen it.
// A drain plans them again in its next round, and any other run ends with an error.
func (e *executor) dropMovesToDrainedNodes(ctx context.Context) error {
	if e.origin == planner.Chosen || !slices.ContainsFunc(e.pending, func(m planner.Move) bool { return len(m.New()) > 0 }) {
		return nil
	}
	drained, err := currentlyDrained(ctx, e.admin)
	if err != nil {
		return err
	}

	for _, id := range drained {
		planned := len(e.pending)
		e.pending = slices.DeleteFunc(e.pending, func(m planner.Move) bool { return slices.Contains(m.New(), id) })
		if len(e.pending) < planned && e.watch.drain == nil {
			e.rejected = append(e.rejected, fmt.Errorf("the plan is outdated, because node %d has been drained: make a new one", id))
		}
	}
	return nil
}
