package tiering

import (
	"context"
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// precautionTimeout is how long a replica that has no sign of a loss waits for remote storage before it leads.
	precautionTimeout = 10 * time.Second
	// precautionPause is how long the node's other replicas skip that wait after it has failed for one.
	precautionPause = time.Minute
)

// adopt compares an elected replica's log with remote storage, and then lets it lead. See [partition.RemoteCheck].
func (t *task) adopt(ctx context.Context, state partition.TieringState) error {
	local, err := t.history(state.Epoch)
	if err != nil {
		return err
	}
	prefix := partition.RemotePrefix{StorageID: t.objects.StorageID}
	if state.RemoteCheck == partition.RemoteRequired || t.hasMoreThan(ctx, local) {
		err = t.findContinuation(ctx, state, local, &prefix)
	}
	if err != nil && state.KnowsStart && local.End > 0 && t.isForeign(err) {
		t.logger().Warn("remote storage was written by another cluster, so the partition continues from its local log", "err", err)
	} else if err != nil {
		return err
	}
	if err := t.replicas.RecordUpload(t.partition, func() error { return t.partition.AdoptRemote(state.Epoch, prefix) }); err != nil {
		return err
	}
	if prefix.End > 0 {
		t.logger().Info("partition continues from its records in remote storage", "from", prefix.Start, "to", prefix.End, "localEnd", local.End)
	}
	t.replicas.Reassign(t.partition)
	return nil
}

// errLaterEpoch means that this cluster cannot have written a partition's objects, for example because it was rolled back.
var errLaterEpoch = errors.New("tiering: remote storage has records of this or a later leader epoch")

// isForeign reports whether an error shows that waiting is pointless, because the objects continue another cluster's log. A
// node whose metadata is behind, or whose cluster is about to take over, sees another owner only for a while.
func (t *task) isForeign(err error) bool {
	t.mu.Lock()
	persists := t.failures >= warnAfterFailures
	t.mu.Unlock()
	return errors.Is(err, errLaterEpoch) || errors.Is(err, remote.ErrOtherOwner) && persists && len(t.opts.Image().PreviousOwners()) == 0
}

// hasMoreThan reports, at the cost of one request, whether remote storage continues a log. It reports false if it cannot tell.
func (t *task) hasMoreThan(ctx context.Context, local catalog.History) bool {
	if time.Now().UnixNano() < t.skipPrecautionsUntil.Load() {
		return false
	}
	limited, cancel := context.WithTimeout(ctx, precautionTimeout)
	defer cancel()
	c, err := t.objects.List(limited, local.End)
	if err != nil && ctx.Err() == nil {
		t.skipPrecautionsUntil.Store(time.Now().Add(precautionPause).UnixNano())
		t.logger().Warn("cannot compare partitions with remote storage, so they continue from their local logs; showing one of them", "err", err)
	}
	return err == nil && c.Supersedes(local)
}

// findContinuation sets prefix to the records in remote storage if they supersede the local log. Otherwise it makes sure
// that the replica knows its log start offset.
func (t *task) findContinuation(ctx context.Context, state partition.TieringState, local catalog.History, prefix *partition.RemotePrefix) error {
	// A location that no cluster owns may be a directory that is not mounted, and would show no records.
	if err := t.checkReadable(ctx); err != nil {
		return err
	}
	v, err := t.objects.Inventory(ctx)
	if err != nil {
		return err
	}
	if !v.Catalog.Supersedes(local) {
		if state.KnowsStart {
			return nil
		}
		return t.restoreStart(ctx, state, v, local)
	}
	lineage, err := t.objects.LineageOf(ctx, v)
	if err != nil {
		return err
	}
	h := lineage.History
	if h.EpochAt(h.End-1) >= state.Epoch {
		return errLaterEpoch
	}
	if state.KnowsStart { // The replica's own deletions still apply to the records that it knew.
		own := catalog.StartMarker{Offset: local.Start, Writer: local.EpochAt(local.End)}
		if own.Writer == model.NoEpoch {
			own.Writer = state.Epoch
		}
		h.Start = max(h.Start, min(h.End, catalog.Catalog{Starts: []catalog.StartMarker{own}}.Start(h)))
	}
	if err := t.uploadBeforeRestart(ctx, state.Epoch, lineage.Chain, h.Start, local.CommonEnd(h)); err != nil {
		return err
	}
	prefix.Start, prefix.End, prefix.Epochs, prefix.Producers = h.Start, h.End, h.Epochs, lineage.Producers
	return nil
}

// uploadBeforeRestart uploads the local records in [from, end) that a chain lacks, because the local log is about to go.
func (t *task) uploadBeforeRestart(ctx context.Context, epoch model.Epoch, chain catalog.Chain, from, end model.Offset) error {
	log := t.partition.Log()
	for at := chain.CoveredFrom(max(from, log.Start())); at < end; at = chain.CoveredFrom(at) {
		if err := t.partition.Roll(); err != nil {
			return err
		}
		next, ok, err := log.SealedAbove(at)
		if !ok || next.End > end { // An upload that ends in another lineage would become the most recent one.
			return err
		}
		// Damaged local records are no reason to stay offline.
		if err := t.uploadAgain(ctx, epoch, at, next.End); err != nil && !errors.Is(err, commitlog.ErrDamaged) {
			return err
		}
		at = next.End
	}
	return nil
}

// restoreStart takes the log start offset and the earlier leader epochs from remote storage. A follower waits until that
// reaches its local segments, because its leader may still be uploading. An elected replica takes what there is.
func (t *task) restoreStart(ctx context.Context, state partition.TieringState, v remote.Inventory, local catalog.History) error {
	h, isContiguous, err := t.objects.HistoryBelow(ctx, v, local)
	if err != nil || !isContiguous && state.RemoteCheck == partition.NoRemoteCheck {
		return err
	}
	prefix := partition.RemotePrefix{StorageID: t.objects.StorageID, Start: h.Start, End: h.End, Epochs: h.Epochs}
	if err := t.replicas.RecordUpload(t.partition, func() error { return t.partition.RestoreRemote(state.Epoch, prefix) }); err != nil {
		return err
	}
	t.logger().Info("replica had no record of its remote segments, and has found them in remote storage", "from", t.partition.Start(), "to", h.End)
	return nil
}
