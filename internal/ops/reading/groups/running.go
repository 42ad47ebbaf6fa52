package groups

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/private/grouppause"
	"github.com/barnabas-log/barnabas/internal/private/tunnel"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Change is a reset of a group's offsets.
type Change struct {
	Set map[model.Partition]model.Offset
	// Delete comes first. In a share group, it applies to the whole topics of its partitions.
	Delete []model.Partition
	// IsShare is needed only if the group does not exist yet.
	IsShare bool
	// IsRunning means that the user has agreed to a reset of a group with members. Otherwise such a group rejects it.
	IsRunning bool
	// OnLetGo, if not nil, gets the offsets that a running group's members have committed last, which the reset replaces.
	OnLetGo func([]Offset)
}

// ChangeTo returns the reset to some offsets, which the user has agreed to for a group with that many members.
func ChangeTo(offsets []Offset, members int) Change {
	return Change{Set: OffsetMap(offsets), IsRunning: members > 0}
}

// RunningEffect says what a reset does to a group's members, in a sentence without a capital and a period.
func RunningEffect(group string, members int) string {
	return fmt.Sprintf("group %s has %s: this pauses it, waits until no member owns a partition, and lets it continue at the new offsets",
		phrase.Printable(group), phrase.Count(members, "member"))
}

// CheckRunning returns an error if a group with members cannot be reset.
func CheckRunning(ctx context.Context, a *admin.Client, group string) error {
	_, err := (&coordinatorOf{a: a, group: group}).checkPausable(ctx)
	if errors.As(err, new(MembersError)) {
		return fmt.Errorf("%w: stop its consumers first", err)
	}
	return err
}

// Reset changes a group's offsets. It pauses a running group meanwhile, and changes nothing if the context ends before the members have
// let go. It may return a few seconds after the context's end.
func Reset(ctx context.Context, a *admin.Client, group string, c Change) error {
	if !c.IsShare {
		c.IsShare, _ = IsShareGroup(ctx, a, group) // If the type is unknown, the change reports the cause.
	}
	if !c.IsRunning {
		return resetStopped(ctx, a, group, c)
	}

	r := runningReset{coordinatorOf{a: a, group: group}, rand.Text(), c}
	defer r.release(ctx)
	return r.run(ctx)
}

func resetStopped(ctx context.Context, a *admin.Client, group string, c Change) (err error) {
	switch {
	case len(c.Delete) == 0:
	case c.IsShare:
		err = a.DeleteShareOffsets(ctx, group, lookup.TopicsOf(c.Delete)...)
	default:
		err = a.DeleteOffsets(ctx, group, c.Delete...)
	}

	switch {
	case err != nil || len(c.Set) == 0:
		return explainNonEmpty(group, err)
	case c.IsShare:
		return ExplainDisabled(explainNonEmpty(group, a.SetShareOffsets(ctx, group, c.Set)))
	}
	return commit(ctx, a, group, c.Set)
}

// runningReset is a reset under a hold.
type runningReset struct {
	coordinatorOf
	hold   string
	change Change
}

// run takes the hold again if it has lapsed, as it does in a failover.
func (r *runningReset) run(ctx context.Context) error {
	for isTouched := false; ; isTouched = true {
		if err := r.awaitMembers(ctx); err != nil && isTouched {
			return fmt.Errorf("%w\nthe pause was interrupted, so the offsets may have changed: run the reset again", err)
		} else if err != nil {
			return fmt.Errorf("%w\nnothing was changed", err)
		}

		if r.change.OnLetGo != nil && !isTouched {
			last, _ := storedOffsets(ctx, r.a, r.group) // The reset does not need them, and the missing ones count as unknown.
			r.change.OnLetGo(last)
		}
		if isApplied, err := r.apply(ctx); err != nil || isApplied {
			return err
		}
	}
}

func (r *runningReset) awaitMembers(ctx context.Context) error {
	isDone := func(s *grouppause.Status) bool {
		return s.IsReadyForReset() || !s.Exists || s.Obstacle != "" || s.Holder != ""
	}
	status, err := r.poll(ctx, grouppause.Request{Op: grouppause.Hold, Hold: r.hold}, isDone)
	switch {
	case errors.Is(err, wire.GroupAuthorizationFailed):
		return fmt.Errorf("%w: a reset of a running group needs READ and ALTER_CONFIGS on it", err)
	case err != nil && status != nil && backoff.IsPastDeadline(ctx):
		return MembersError(fmt.Sprintf("the reset of group %s has timed out, because %s", r.name(), delayOf(status)))
	case err != nil:
		return err
	case !status.Exists:
		return r.notFound()
	case status.Obstacle != "":
		return r.cannotPause(status.Obstacle)
	case status.Holder != "":
		return MembersError(fmt.Sprintf("group %s is being reset by %s", r.name(), phrase.Printable(status.Holder)))
	}
	return nil
}

// apply ignores the end of the context, which would leave the outcome unknown.
func (r *runningReset) apply(ctx context.Context) (isApplied bool, _ error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), grouppause.Lease)
	defer cancel()
	steps := []grouppause.Request{
		{Op: grouppause.DeleteOffsets, Offsets: r.offsetsOf(r.change.Delete)},
		{Op: grouppause.SetOffsets, Offsets: r.offsetsOf(slices.Collect(maps.Keys(r.change.Set)))},
	}
	for _, q := range steps {
		if len(q.Offsets) == 0 {
			continue
		}
		q.Hold, q.IsShare = r.hold, r.change.IsShare
		status, err := r.send(ctx, q)
		if err != nil && backoff.HasEnded(ctx) {
			return false, fmt.Errorf("%w\nit is unknown whether the offsets have changed: run the reset again", err)
		}
		if err != nil || !status.IsApplied {
			return false, err
		}
	}

	if r.change.IsShare {
		r.reloadLeaders(ctx)
	}
	return true, nil
}

func (r *runningReset) offsetsOf(partitions []model.Partition) (offsets []grouppause.Offset) {
	for _, p := range slices.SortedFunc(slices.Values(partitions), lookup.ComparePartitions) {
		offsets = append(offsets, grouppause.Offset{Topic: p.Topic, Partition: p.Index, Offset: int64(r.change.Set[p])})
	}
	return offsets
}

// cleanupTimeout limits each request that ends a reset. If one fails, the cluster reaches the same state a little later.
const cleanupTimeout = 2 * time.Second

// reloadLeaders makes the brokers forget the old start offsets. One that misses this is fenced when it stores an acknowledgement.
func (r *runningReset) reloadLeaders(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	nodes, _ := r.a.Cluster().Nodes(ctx)
	parallel.For(len(nodes), len(nodes), func(i int) {
		if b, err := r.a.Cluster().Node(ctx, nodes[i].ID); err == nil {
			_, _ = tunnel.Send[grouppause.Status](ctx, b, tunnel.Pauses, grouppause.Request{Op: grouppause.Reload, Group: []byte(r.group), Hold: r.hold})
		}
	})
}

// release also runs after an interrupt. If it fails, the hold lapses.
func (r *runningReset) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	_, _ = r.send(ctx, grouppause.Request{Op: grouppause.Release, Hold: r.hold})
}
