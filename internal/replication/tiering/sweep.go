package tiering

import (
	"context"
	"math"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
)

// sweepInterval is how often a partition that keeps changing is swept although nothing has failed. A sweep lists all its
// objects, which takes 27 requests for a year of hourly segments.
const sweepInterval = 7 * 24 * time.Hour

func (l *leaderState) isSweepDue(state partition.TieringState) bool {
	return !l.sweepAt.IsZero() && !time.Now().Before(l.sweepAt) && (state.FullISR || !l.awaitsFullISR)
}

// sweepSoon schedules a sweep for when the writes in flight have landed, unless one is due earlier.
func (l *leaderState) sweepSoon() {
	if at := time.Now().Add(lateWriteGrace); l.sweepAt.IsZero() || at.Before(l.sweepAt) {
		l.sweepAt = at
	}
}

// sweep deletes the objects of failed uploads, damaged ones that have been replaced, and those whose time aside is over.
func (t *task) sweep(ctx context.Context, state partition.TieringState) error {
	l := &t.leader
	v, err := t.objects.Inventory(ctx)
	if err != nil {
		return err
	}
	// The listing may show objects that landed late, which retention must see as well.
	v.Catalog.Histories = l.catalog.Histories
	l.catalog = v.Catalog
	if err := t.applyRetention(ctx, state, v.Incomplete); err != nil {
		return err
	}
	h, _, err := t.leaderChain(ctx)
	if err != nil {
		return err
	}
	h.Start = l.cleanedTo // A later log start offset has no marker yet.
	leader := t.asLeader(state, h)
	result := l.catalog.Sweep(leader, v.Incomplete)
	for _, d := range result.Deletions {
		if err := t.delete(ctx, d); err != nil {
			return err
		}
	}
	switch l.awaitsFullISR = result.Waiting && !state.FullISR; {
	case l.awaitsFullISR:
		return nil
	case result.Waiting: // The next upload replaces what is left.
		l.sweepAt, l.lastSweep = time.Time{}, time.Time{}
	default:
		l.sweepAt, l.lastSweep = time.Time{}, time.Now()
	}
	if result.OldestAside != math.MaxInt64 {
		left := min(result.OldestAside-leader.KeepSince+1, sweepInterval.Milliseconds())
		l.sweepAt = time.Now().Add(max(time.Duration(left)*time.Millisecond, time.Minute))
	}
	return nil
}

// asLeader describes this leader to package catalog.
func (t *task) asLeader(state partition.TieringState, h catalog.History) catalog.Leader {
	return catalog.Leader{
		Epoch: state.Epoch, History: h, FullISR: state.FullISR, UncleanEpoch: state.UncleanEpoch,
		KeepSince: t.times().Expiry.UnixMilli() - t.asideRetention().Milliseconds(),
	}
}

// setAside marks the segments that have records which the log lacks, so that nothing deletes them for a while.
func (t *task) setAside(ctx context.Context, leader catalog.Leader, incomplete []catalog.Segment) error {
	l := &t.leader
	var markers []catalog.AsideMarker
	from, end := leader.History.End, leader.History.Start
	for _, s := range l.catalog.Diverged(leader, incomplete) {
		markers = append(markers, catalog.AsideMarker{Segment: s, Writer: leader.Epoch, Time: t.times().Latest.UnixMilli()})
		from, end = min(from, s.Base), max(end, s.End)
	}
	if len(markers) == 0 {
		return nil
	}
	if err := t.CheckOwner(ctx); err != nil {
		return err
	}
	if err := t.objects.PutAside(ctx, markers); err != nil {
		return err
	}
	t.logger().Warn("remote segments have committed records that the leader's log lacks, and are set aside; "+
		"to save the records, run 'barnabas log dump --records' on remote.storage.url",
		"from", from, "to", end-1, "segments", len(markers),
		"uncleanEpoch", leader.UncleanEpoch, "keptFor", t.asideRetention())
	l.catalog = l.catalog.With(catalog.Catalog{Aside: markers})
	l.sweepSoon()
	return nil
}

func (t *task) asideRetention() time.Duration {
	return controller.BackedState(t.opts.Image(), t.opts.Config()).AsideObjects
}
