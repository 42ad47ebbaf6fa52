package tiering

import (
	"context"
	"errors"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
)

// A cluster that rehearses a restore reads the remote storage while its owner keeps using it. It never takes the storage
// over, so the check of the owner stops every write. The functions here let it read without attempting any.

var errReadOnly = errors.New("tiering: the cluster was restored with --read-only, and does not change remote storage")

func (m *Manager) isReadOnly() bool { return m.opts.Image().IsRemoteReadOnly() }

// isCopyDisabled reports whether the partition's new records stay on local disk.
func (t *task) isCopyDisabled() bool {
	return t.partition.Config().Tiering.CopyDisabled || t.isReadOnly()
}

// checkReadable returns nil if a listing shows the objects that this cluster's logs continue.
func (m *Manager) checkReadable(ctx context.Context) error {
	if !m.isReadOnly() {
		return m.CheckOwner(ctx)
	}
	_, err := m.owner.watch.OwnershipOf(ctx, m.store, m.opts.ClusterID)
	if errors.Is(err, remote.ErrOtherOwner) {
		return nil
	}
	return explainNoOwner(err)
}

// leadReadOnly replaces a leader's uploads and retention. If a read has missed an object, the log start offset follows the
// owner's deletions.
func (t *task) leadReadOnly(ctx context.Context, state partition.TieringState, relist bool) error {
	if r := t.partition.Log().Remote(); !relist && r.Summary.End == r.End {
		return nil
	}
	defer t.leader.dropCatalog()
	if err := t.listAll(ctx); err != nil {
		return err
	}
	return t.recordCatalog(ctx, state)
}
