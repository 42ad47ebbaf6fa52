package uploader

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/backup"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
)

// errForeignBackups means that this cluster's metadata does not continue that of the backups in the store.
var errForeignBackups = errors.New("the backups are those of another cluster with this cluster id, or this cluster was rolled back")

// checkPredecessor returns nil if this cluster may replace the backups of a generation. A cluster that was rolled back
// or formatted again passes the check of the owner if no term has begun since, or an operator has deleted the terms. Its
// backups would either delete those that a restore needs, or sort before them and be deleted at once.
func (d *destination) checkPredecessor(ctx context.Context, generation int64) error {
	b, _, err := backup.Newest(ctx, d.Store, backup.Metadata)
	switch {
	case errors.Is(err, backup.ErrNone), errors.Is(err, backup.ErrCorrupt), errors.Is(err, backup.ErrVersion):
		return nil
	case err != nil:
		return err
	case b.Generation() != generation: // The backups of earlier generations are never deleted.
		return nil
	}
	foreign := fmt.Errorf("%w: restore from them, or delete the objects below backups/ to give them up (newest: %s)", errForeignBackups, b.Key)
	image := d.Image() // It is read after the backup, so that it is not older.
	if b.MetadataEnd() > image.End() {
		return foreign
	}
	known := image.RemoteTopics()
	for _, t := range b.RemoteTopics() {
		if t.State == metadata.RemoteDeleted || slices.ContainsFunc(known, func(k metadata.RemoteTopic) bool { return k.StorageID == t.StorageID }) {
			continue
		}
		// A cluster forgets a storage id only after it has deleted the objects.
		if objects, err := d.Store.List(ctx, remote.TopicPrefix(t.StorageID), ""); err != nil {
			return err
		} else if len(objects) > 0 {
			return foreign
		}
	}
	return nil
}
