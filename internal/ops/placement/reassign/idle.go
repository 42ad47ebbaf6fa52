package reassign

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/placement/survey"
)

// AwaitIdle waits until no replica is moving between nodes or log directories. Pause the balancer first, or it may start
// further moves. If ctx ends, the error says what was still in progress.
func AwaitIdle(ctx context.Context, a *admin.Client) error {
	// A round of the balancer that began before the pause can still move replicas between directories.
	if err := survey.AwaitCurrentPlan(ctx, a.Cluster()); err != nil {
		return err
	}
	busy := checkIdle(ctx, a)
	for busy != nil && ctx.Err() == nil {
		backoff.Sleep(ctx, maxPollInterval)
		if err := checkIdle(ctx, a); ctx.Err() == nil {
			busy = err
		}
	}
	return busy
}

// checkIdle fails if a replica is moving, or if a live node does not say whether one is.
func checkIdle(ctx context.Context, a *admin.Client) error {
	moving, err := a.Reassignments(ctx)
	if err != nil {
		return err
	}
	if len(moving) > 0 {
		return fmt.Errorf("%s still being reassigned", phrase.Plural(int64(len(moving)), "partition is", "partitions are"))
	}
	dirs, err := a.LogDirs(ctx)
	for _, id := range slices.Sorted(maps.Keys(dirs)) {
		for _, d := range dirs[id] {
			if len(d.Future) > 0 {
				return fmt.Errorf("node %d is still moving %s between log directories", id, phrase.Count(len(d.Future), "replica"))
			}
		}
	}
	return err
}
