package recordcmd

import (
	"context"
	"errors"
	"maps"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/records/browse"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func checkLeaders(parts []model.Partition) connect.Check {
	return func(ctx context.Context, a *admin.Client) error {
		return incomplete.Outages("the records", lookup.CheckLeaders(ctx, a, parts))
	}
}

// checkTopics is like checkLeaders for all partitions of the topics that exist.
func checkTopics(topics ...string) connect.Check {
	return func(ctx context.Context, a *admin.Client) error {
		var parts []model.Partition
		for _, name := range topics {
			t, _ := a.Cluster().Topic(ctx, name) // After an error it has no partitions.
			parts = append(parts, lookup.Partitions(name, lookup.Indexes(t))...)
		}
		return checkLeaders(parts)(ctx, a)
	}
}

// checkCoordinator returns an error if a group's coordinator is down. It accepts one that is only being created or is loading.
func checkCoordinator(ctx context.Context, a *admin.Client, group string) error {
	_, err := a.Group(ctx, group)
	if hasResponded := errors.As(err, new(wire.ErrorCode)); hasResponded && !errors.As(err, new(*admin.OfflineError)) {
		return nil
	}
	return incomplete.Outages("the records", err)
}

// watchCoordinator finds out why a member cannot join its group, for which it waits without a limit.
func (d *session) watchCoordinator(hasJoined func() bool) (stop func()) {
	d.coordinatorOutages, stop = d.flags.Watch(d.ctx, func(ctx context.Context, a *admin.Client) error {
		if hasJoined() {
			return nil
		}
		return checkCoordinator(ctx, a, d.flags.group)
	})
	return stop
}

// noteWait says what the command is waiting for, once a watch has found that out. It reports whether partitions are missing.
func (d *session) noteWait() bool {
	select {
	case missing := <-d.leaderOutages:
		connect.NoteWait(d.notes, &d.flags.Flags, missing)
		return true
	case missing := <-d.coordinatorOutages:
		d.note("waiting for the coordinator of group %s: %s", phrase.Printable(d.flags.group), phrase.Printable(incomplete.Because(missing).Error()))
	default:
	}
	return false
}

// gather is for a command whose output depends on all partitions. Beside an error, it returns those that have responded. If a
// terminal is waiting for some, onWait gets the others.
func (d *session) gather(onWait func(extents) error) (extents, error) {
	a, err := d.lookUp(d.parts)
	if err != nil {
		return nil, err
	}
	defer a.stop()

	found := extents{}
	for !a.isOver() {
		maps.Copy(found, a.await(browse.IdleInterval))
		if a.isOver() || !d.noteWait() {
			continue
		}
		if showsInterim := d.isOnTerminal && !d.flags.JSON && len(found) > 0; showsInterim {
			if err := onWait(found); err != nil {
				return nil, err
			}
		}
	}
	if d.ctx.Err() != nil {
		return nil, context.Cause(d.ctx)
	}
	return found, a.failure
}

// awaitMissing is for a command that has all the records that it wants. It fails unless the other partitions respond in time, because
// those records could have been different ones.
func (d *session) awaitMissing(lookups ...*arrivals) error {
	if err := d.out.Flush(); err != nil {
		return err
	}
	for _, a := range lookups {
		for !a.isOver() {
			a.await(browse.IdleInterval)
			d.noteWait()
		}
		if a.failure != nil {
			return a.failure
		}
	}
	return nil
}

// explain names the nodes that have made a read fail.
func (d *session) explain(err error) error { return d.flags.Explain(d.ctx, err, checkLeaders(d.parts)) }

// warnOfUnread is for a command that has succeeded without having reached the end of some partitions.
func (d *session) warnOfUnread() error {
	checks := []connect.Check{checkLeaders(d.parts)}
	if d.flags.group != "" {
		checks = append(checks, func(ctx context.Context, a *admin.Client) error { return checkCoordinator(ctx, a, d.flags.group) })
	}
	var unread incomplete.List
	unread.Warn("", d.flags.Outages(d.ctx, checks...))
	return connect.ReportGaps(d.notes, unread.Err())
}
