package tiering

import (
	"context"
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

// leaderState is what a task remembers during one leader epoch.
type leaderState struct {
	valid bool
	epoch model.Epoch
	// catalog holds a full listing and this leader's changes since. It is valid while lastUsed is set.
	catalog  catalog.Catalog
	lastUsed time.Time
	// suspect is set from when a read has missed an object until the next listing, which also checks that batches exist.
	suspect bool
	// checked is set if the catalog comes from such a listing.
	checked bool
	// cleanedTo is the log start offset below which everything has been deleted.
	cleanedTo model.Offset
	// sweepAt is when to look for abandoned uploads, or zero. lastSweep is zero if the next change must schedule a sweep.
	sweepAt, lastSweep time.Time
	// awaitsFullISR postpones the sweep until every replica is in the ISR.
	awaitsFullISR bool
}

// dropCatalog frees the catalog. If it left out segments that lack their batches, the next listing must do so too, or the
// leader would evict the last copy of their records.
func (l *leaderState) dropCatalog() {
	l.catalog, l.lastUsed, l.suspect = catalog.Catalog{}, time.Time{}, l.suspect || l.checked
}

// lead is a leader's step. It sends no request unless there is something to upload or to delete.
func (t *task) lead(ctx context.Context, state partition.TieringState) (wait time.Duration, err error) {
	r, l := t.partition.Log().Remote(), &t.leader
	if !l.valid || l.epoch != state.Epoch {
		if *l = (leaderState{valid: true, epoch: state.Epoch, cleanedTo: r.Summary.Start}); r.Summary.SweepDue {
			l.sweepAt = time.Now().Add(lateWriteGrace)
		}
	}
	relist := t.relist.Swap(false)
	if relist || time.Since(l.lastUsed) > keepCatalog {
		l.dropCatalog()
		l.suspect = l.suspect || relist
	}
	if wait, err = t.leadLocally(state); err != nil {
		return wait, err
	}
	next, retryIn, err := t.nextUpload(state)
	if err != nil {
		return wait, err
	}
	if wait = min(wait, retryIn); next == 0 {
		t.behindSince.Store(0)
	} else {
		t.behindSince.CompareAndSwap(0, time.Now().UnixNano())
	}
	expires, err := t.expireBySummary(state.Epoch)
	if err != nil {
		return wait, err
	}
	r = t.partition.Log().Remote()
	changed := relist || expires || next > 0 || r.Summary.Start != r.Start || r.Summary.End != r.End
	if !changed && !l.isSweepDue(state) {
		return wait, nil
	}
	if changed && l.sweepAt.IsZero() && time.Since(l.lastSweep) > sweepInterval {
		l.sweepAt = time.Now().Add(lateWriteGrace)
	}
	if err := t.leadRemotely(ctx, state); err != nil {
		l.sweepAt, l.awaitsFullISR = time.Now().Add(lateWriteGrace), false // A write that failed may still land.
		return wait, err
	}
	if next > 0 {
		return 0, nil
	}
	return wait, nil
}

// leadLocally does the part of a leader's work that needs no remote storage.
func (t *task) leadLocally(state partition.TieringState) (wait time.Duration, err error) {
	n, err := t.partition.AbortOrphanedTransactions(state.Epoch, t.opts.Now())
	if n > 0 {
		t.opts.Log.Warn("aborted transactions whose markers were lost with the end of the log", "topic", t.partition.ID.Topic,
			"partition", t.partition.ID.Index, "transactions", n)
	}
	if err != nil {
		return t.config().Interval, err
	}
	return t.rollIfDue()
}

// leadRemotely deletes, uploads and sweeps. A failure of one does not stop the others.
func (t *task) leadRemotely(ctx context.Context, state partition.TieringState) error {
	if err := t.CheckOwner(ctx); err != nil {
		return err
	}
	l := &t.leader
	if l.lastUsed.IsZero() {
		listed, err := t.listAll(ctx)
		if err != nil {
			return err
		}
		l.catalog, l.checked, l.suspect = listed, l.suspect, false
	}
	l.lastUsed = time.Now()
	if err := t.recordCatalog(ctx, state); err != nil {
		return err
	}
	errs := []error{t.applyRetention(ctx, state), t.upload(ctx, state)}
	if l.isSweepDue(state) {
		errs = append(errs, t.sweep(ctx, state))
	}
	return errors.Join(append(errs, t.recordCatalog(ctx, state))...)
}

func (t *task) listAll(ctx context.Context) (catalog.Catalog, error) {
	if !t.leader.suspect {
		return t.objects.List(ctx, 0)
	}
	inventory, err := t.objects.Inventory(ctx)
	return inventory.Catalog, err
}

// history returns the history of the whole log. It fails if the leader epoch has changed.
func (t *task) history(epoch model.Epoch) (catalog.History, error) {
	epochs, start, end, err := t.partition.Epochs(epoch)
	return catalog.History{Start: start, End: end, Epochs: epochs}, err
}

// leaderChain returns the log's history, and the segments of the leader's catalog that belong to it.
func (t *task) leaderChain(ctx context.Context) (catalog.History, catalog.Chain, error) {
	l := &t.leader
	h, err := t.history(l.epoch)
	if err == nil {
		l.catalog, err = t.objects.Resolve(ctx, l.catalog, h)
	}
	return h, l.catalog.Chain(h), err
}

// recordCatalog durably records how far the leader's catalog covers the log, which allows eviction up to there.
func (t *task) recordCatalog(ctx context.Context, state partition.TieringState) error {
	h, chain, err := t.leaderChain(ctx)
	if err != nil {
		return err
	}
	if start := min(t.leader.catalog.Start(h), h.End, state.HighWatermark); start > h.Start {
		// An earlier leader has deleted records without this replica learning of it.
		if err := t.partition.AdvanceStart(state.Epoch, start); err != nil {
			return err
		}
		if h, chain, err = t.leaderChain(ctx); err != nil {
			return err
		}
	}
	local := max(h.Start, t.partition.Log().Start())
	t.reportGap(chain.CoveredFrom(h.Start), local)
	covered := chain.CoveredFrom(local)
	return t.recordUploaded(h, local, func(r *commitlog.Remote) {
		// If objects have been lost, this lowers the end, and the records that are still local are uploaded again.
		r.End = max(r.Start, min(covered, max(r.End, state.LastStable)))
		r.Summary = summarize(chain, r.End)
		r.Summary.Start, r.Summary.SweepDue = t.leader.cleanedTo, !t.leader.sweepAt.IsZero()
	})
}

// reportGap logs once if remote storage ends at an offset below the local segments.
func (t *task) reportGap(covered, localStart model.Offset) {
	if was := t.incomplete.Swap(covered < localStart); covered < localStart && !was {
		t.opts.Log.Error("remote storage lacks records that are no longer on local disk; restore its objects, or delete the records with 'barnabas topic trim'",
			"topic", t.partition.ID.Topic, "partition", t.partition.ID.Index, "offset", covered, "prefix", t.objects.Prefix())
	}
}

// recordUploaded lets change set the end of the remote range. The caller has compared remote storage with h from offset
// from on. Nothing changes if the log has since been truncated below the new end.
func (t *task) recordUploaded(h catalog.History, from model.Offset, change func(*commitlog.Remote)) error {
	log := t.partition.Log()
	return t.updateRemote(func(r *commitlog.Remote) bool {
		before := *r
		if change(r); from > before.End || r.End == before.End && r.Summary == before.Summary {
			return false
		}
		epoch, err := log.EpochAt(r.End - 1)
		return log == t.partition.Log() && err == nil && (r.End <= before.End || r.End <= log.End() && epoch == h.EpochAt(r.End-1))
	})
}

// updateRemote is [commitlog.Log.UpdateRemote], unless the topic's storage id has changed.
func (t *task) updateRemote(change func(*commitlog.Remote) bool) error {
	id := t.objects.StorageID
	return t.replicas.RecordUpload(t.partition, func() error {
		return t.partition.Log().UpdateRemote(func(r *commitlog.Remote) bool {
			if t.partition.Config().Tiering.StorageID != id || r.StorageID != id && !r.StorageID.IsZero() {
				return false
			}
			r.StorageID = id
			return change(r)
		})
	})
}

// activeSegment is what a task has seen of the active segment.
type activeSegment struct {
	seen bool
	base model.Offset
	// since is not later than the segment's first append. It is zero until the segment has been seen.
	since time.Time
}

// observeActive returns the active segment, and a time at or before its first append.
func (t *task) observeActive() (commitlog.Extent, time.Time, error) {
	log, a, now := t.partition.Log(), &t.active, time.Now()
	_, active, err := log.Extents()
	switch {
	case err != nil:
	case active.Bytes == 0:
		a.since = now
	case !a.seen: // The records predate this process, so their timestamps are all that is known.
		a.since = now.Add(-max(0, t.opts.Now().Sub(time.UnixMilli(log.FirstActiveTimestamp()))))
	case a.base != active.Base: // A roll wakes the task, so this segment has just begun.
		a.since = now
	}
	a.seen, a.base = a.seen || err == nil, active.Base
	return active, a.since, err
}

// rollIfDue rolls the active segment after remote.upload.interval.ms, and returns when to check again.
func (t *task) rollIfDue() (wait time.Duration, err error) {
	wait = t.config().Interval
	cfg := &t.partition.Config().Tiering
	active, since, err := t.observeActive()
	if err != nil || cfg.UploadInterval < 0 || cfg.CopyDisabled {
		return wait, err
	}
	if left := cfg.UploadInterval - time.Since(since); left > 0 || active.Bytes == 0 {
		return min(wait, max(left, time.Millisecond)), nil
	}
	return min(wait, cfg.UploadInterval), t.partition.Roll()
}

// adopt lets an elected replica without records continue from those in remote storage.
func (t *task) adopt(ctx context.Context, epoch model.Epoch) error {
	// A location that no cluster owns may be a directory that is not mounted, and would show no records.
	if err := t.CheckOwner(ctx); err != nil {
		return err
	}
	lineage, err := t.objects.Lineage(ctx)
	if err != nil {
		return err
	}
	h, before := lineage.History, t.partition.End()
	prefix := partition.RemotePrefix{StorageID: t.objects.StorageID, Start: h.Start, End: h.End, Epochs: h.Epochs, Producers: lineage.Producers}
	if err := t.replicas.RecordUpload(t.partition, func() error { return t.partition.AdoptRemote(epoch, prefix) }); err != nil {
		return err
	}
	if h.End > before {
		t.opts.Log.Info("partition continues from its records in remote storage", "topic", t.partition.ID.Topic, "partition", t.partition.ID.Index,
			"from", h.Start, "to", h.End)
	}
	t.replicas.Reassign(t.partition)
	return nil
}
