package tiering

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

// view is a listing of a partition's segments for reads. It is immutable.
type view struct {
	catalog catalog.Catalog
	// history ends where the replica's remote range ended before the listing, so chain covers it unless objects are lost.
	history catalog.History
	chain   catalog.Chain
	listed  time.Time
	// suspect is set if a read has missed an object. The next listing then also checks that the batches exist.
	suspect bool
}

// viewKey identifies the load of a task's view in the cache.
type viewKey struct{ *task }

// minViewAge is the minimum interval between listings of a partition whose objects are missing.
const minViewAge = 5 * time.Second

// viewUpTo returns a view that reaches an offset below which all records are uploaded.
func (t *task) viewUpTo(end model.Offset, w remote.Waker) (*view, error) {
	if v := t.view.Load(); t.isCurrent(v) && v.history.End >= end {
		return v, nil
	}
	_, _, err := t.cache.Get(remote.Item{Key: viewKey{t}, Load: t.loadView}, w)
	return nil, err
}

// isCurrent reports whether a view still describes the replica's log.
func (t *task) isCurrent(v *view) bool {
	if v == nil || v.suspect {
		return false
	}
	last := v.history.End - 1
	epoch, err := t.partition.Log().EpochAt(last)
	return err == nil && epoch == v.history.EpochAt(last)
}

// loadView lists the segments that the task's view lacks.
func (t *task) loadView(ctx context.Context) (any, int64, error) {
	end := t.partition.Log().Remote().End
	h, err := t.history(model.NoEpoch)
	if err != nil {
		return nil, 0, err
	}
	v := &view{history: h.Below(end), listed: time.Now()}
	switch old := t.view.Load(); {
	case t.isCurrent(old):
		v.catalog, err = t.objects.List(ctx, old.history.End)
		v.catalog = old.catalog.With(v.catalog)
		v.catalog = v.catalog.Without(v.catalog.Expired(catalog.Leader{Epoch: v.catalog.HighestWriter(), History: h}))
	case old != nil && old.suspect:
		var inventory remote.Inventory
		inventory, err = t.objects.Inventory(ctx)
		v.catalog = inventory.Catalog
	default:
		v.catalog, err = t.objects.List(ctx, h.Start)
	}
	if err == nil {
		v.catalog, err = t.objects.Resolve(ctx, v.catalog, v.history)
	}
	if err != nil {
		return nil, 0, err
	}
	v.chain = v.catalog.Chain(v.history)
	t.view.Store(v)
	return nil, 0, nil
}

// errGap means that no segment has an offset.
func errGap(o model.Offset) error {
	return fmt.Errorf("no segment has offset %d: %w", o, objstore.ErrNotFound)
}

// readFailed returns the error of a read from an offset. If an object was missing, the view is listed again, because a
// cleanup or another leader's retention may have deleted it.
func (t *task) readFailed(err error, from model.Offset, w remote.Waker) error {
	v := t.view.Load()
	switch {
	case err == nil || errors.Is(err, remote.ErrPending):
		return err
	case !errors.Is(err, objstore.ErrNotFound) || v == nil:
	case from < t.partition.Start() || from < v.catalog.Start(v.history):
		if from >= t.partition.Start() {
			t.requestRelist()
		}
		return errDeleted
	case !v.suspect && time.Since(v.listed) >= minViewAge:
		suspect := *v
		suspect.suspect = true
		t.view.CompareAndSwap(v, &suspect)
		t.requestRelist()
		w.Wake()
		return remote.ErrPending
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := time.Now(); now.Sub(t.mu.lastReadWarning) >= warnInterval {
		t.mu.lastReadWarning = now
		t.opts.Log.Warn("cannot read from remote storage; showing one of the failed reads", "topic", t.partition.ID.Topic,
			"partition", t.partition.ID.Index, "offset", from, "err", err)
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, err)
}

// requestRelist makes a leader compare its log with remote storage again.
func (t *task) requestRelist() {
	t.relist.Store(true)
	t.Wake(t.partition.ID)
}
