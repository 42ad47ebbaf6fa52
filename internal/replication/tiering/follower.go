package tiering

import (
	"context"
	"math"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

// followerState limits how often a follower looks for uploads.
type followerState struct {
	// logEnd is the log end offset at the last look. The wait after a look that found nothing doubles: up to the task
	// interval while the log grows, and without limit while it does not.
	logEnd   model.Offset
	lastLook time.Time
	wait     time.Duration
}

// follow is a follower's step. While it has a sealed segment that its leader should have uploaded, it looks for those
// records in remote storage. It trusts only what it finds there, so a leader's mistake cannot make it evict them.
func (t *task) follow(ctx context.Context, state partition.TieringState) (wait time.Duration, err error) {
	f, interval := &t.follower, t.config().Interval
	if _, _, err := t.observeActive(); err != nil {
		return interval, err
	}
	next, retryIn, err := t.nextUpload(state)
	if err != nil || next == 0 {
		*f = followerState{}
		return min(interval, retryIn), err
	}
	if f.lastLook.IsZero() { // Give the leader time to upload.
		*f = followerState{state.End, time.Now(), min(tick, interval)}
	}
	if state.End != f.logEnd {
		f.wait = min(f.wait, interval)
	}
	if left := f.wait - time.Since(f.lastLook); left > 0 {
		return min(interval, left), nil
	}
	before := t.partition.Log().Remote().End
	if err := t.lookForUploads(ctx, state, before); err != nil {
		return interval, err
	}
	if f.logEnd, f.lastLook, f.wait = state.End, time.Now(), 2*min(f.wait, math.MaxInt64/2); t.partition.Log().Remote().End > before {
		*f = followerState{}
	}
	return 0, nil
}

func (t *task) lookForUploads(ctx context.Context, state partition.TieringState, from model.Offset) error {
	end, h, err := t.listUploaded(ctx, state.Epoch, from)
	if err != nil {
		return err
	}
	return t.recordUploaded(h, from, func(r *commitlog.Remote) { r.End = max(r.End, min(end, state.LastStable)) })
}

// listUploaded returns how far remote storage holds the log without a gap from an offset on, and the history that it was
// compared with.
func (t *task) listUploaded(ctx context.Context, epoch model.Epoch, from model.Offset) (end model.Offset, h catalog.History, err error) {
	// After a takeover the new owner deletes what it does not need, so this cluster must not rely on the objects.
	if err := t.CheckOwner(ctx); err != nil {
		return 0, h, err
	}
	if h, err = t.history(epoch); err != nil {
		return 0, h, err
	}
	c, err := t.objects.ListComplete(ctx, from)
	if err == nil {
		c, err = t.objects.Resolve(ctx, c, h)
	}
	return c.Chain(h).CoveredFrom(from), h, err
}
