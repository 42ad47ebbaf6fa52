package tiering

import (
	"context"
	"math"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// maxGrowingWait limits the wait between two looks while a follower's log grows.
	maxGrowingWait = 15 * time.Minute
	// repairGrace is how long a follower leaves lost objects to its leader, before it uploads their records itself.
	repairGrace = time.Minute
)

// followerState is what a follower remembers between its looks for uploads.
type followerState struct {
	looks lookSchedule
	// lostBelow is where the uploaded range ended before an eviction found objects missing or damaged.
	lostBelow model.Offset
	// lostSince is when the looks began to find lost objects, or zero.
	lostSince time.Time
}

// lookSchedule limits how often a follower looks for uploads, because each look is a listing. The follower's segments may
// end an hour before the leader's do, so the wait after a look that found nothing grows fourfold: up to the task interval
// if the log has rolled a segment since, up to maxGrowingWait if it has grown, and without limit otherwise.
type lookSchedule struct {
	activeBase, logEnd model.Offset // At the last look.
	last               time.Time
	wait               time.Duration
}

// follow is a follower's step. While it has a sealed segment that its leader should have uploaded, it looks for those
// records in remote storage. It trusts only what it finds there, so a leader's mistake cannot make it evict them.
func (t *task) follow(ctx context.Context, state partition.TieringState) (wait time.Duration, err error) {
	s, interval := &t.follower.looks, t.config().Interval
	active, _, err := t.observeActive()
	if err != nil {
		return interval, err
	}
	if next, retryIn, err := t.nextUpload(state); err != nil || next == 0 && state.KnowsStart {
		t.follower = followerState{}
		return min(interval, retryIn), err
	}
	switch {
	case s.last.IsZero(): // Give the leader time to upload.
		*s = lookSchedule{active.Base, state.End, time.Now(), min(tick, interval)}
	case active.Base != s.activeBase, !t.follower.lostSince.IsZero():
		s.wait = min(s.wait, interval)
	case state.End != s.logEnd:
		s.wait = min(s.wait, max(interval, maxGrowingWait))
	}
	if left := s.wait - time.Since(s.last); left > 0 {
		return min(interval, left), nil
	}
	before := t.partition.Log().Remote()
	if state.KnowsStart {
		err = t.lookForUploads(ctx, state, before.End)
	} else {
		err = t.lookForStart(ctx, state)
	}
	if err != nil {
		return interval, err
	}
	*s = lookSchedule{active.Base, state.End, time.Now(), 4 * min(s.wait, math.MaxInt64/4)}
	if now := t.partition.Log().Remote(); now.End > before.End || now.Start < before.Start {
		*s = lookSchedule{}
	}
	return 0, nil
}

// lookForStart is the look of a follower that does not know its log start offset.
func (t *task) lookForStart(ctx context.Context, state partition.TieringState) error {
	c, local, err := t.listUploaded(ctx, state.Epoch, t.partition.Log().Start()-1)
	if err != nil {
		return err
	}
	return t.restoreStart(ctx, state, remote.Inventory{Catalog: c}, local)
}

func (t *task) lookForUploads(ctx context.Context, state partition.TieringState, from model.Offset) error {
	c, h, err := t.listUploaded(ctx, state.Epoch, from)
	if err != nil {
		return err
	}
	chain := t.damage.markIn(c).Chain(h)
	end := chain.CoveredFrom(from)
	// Manifests are written in offset order, so a segment after a gap shows that objects are lost, unless retention made the gap.
	isLost := (end < t.follower.lostBelow || len(chain.From(end)) > 0) && c.Start(h) <= end
	if end, err = t.repairAsFollower(ctx, state, end, isLost); err != nil {
		return err
	}
	return t.recordUploaded(h, from, func(r *commitlog.Remote) { r.End = max(r.End, min(end, state.LastStable)) })
}

// repairAsFollower uploads the segment at an offset if its objects have been lost for a while, which happens if the leader
// has evicted it. It returns the offset up to which the log is uploaded now. Only a follower in the ISR does that, because
// any other may be about to truncate its log.
func (t *task) repairAsFollower(ctx context.Context, state partition.TieringState, at model.Offset, isLost bool) (model.Offset, error) {
	f := &t.follower
	if !isLost {
		f.lostSince = time.Time{}
	} else if f.lostSince.IsZero() {
		f.lostSince = time.Now()
	}
	if !isLost || !state.InSync || time.Since(f.lostSince) < repairGrace {
		return at, nil
	}
	end, _, err := t.nextUploadAbove(state, at)
	if err != nil || end == 0 {
		return at, err
	}
	return end, t.uploadAgain(ctx, state.Epoch, at, end)
}

// listUploaded lists the segments that end above an offset, and returns them with the history that they were compared with.
func (t *task) listUploaded(ctx context.Context, epoch model.Epoch, above model.Offset) (c catalog.Catalog, h catalog.History, err error) {
	// After a takeover the new owner deletes what it does not need, so this cluster must not rely on the objects.
	if err := t.checkReadable(ctx); err != nil {
		return c, h, err
	}
	if h, err = t.history(epoch); err != nil {
		return c, h, err
	}
	if c, err = t.objects.List(ctx, above); err == nil {
		c, err = t.objects.Resolve(ctx, c, h)
	}
	return c, h, err
}
