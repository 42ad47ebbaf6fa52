package replicas

import (
	"context"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/checkpoints"
	"github.com/barnabas-log/barnabas/model"
)

// shouldExist reports whether a partition that was created at the given metadata offset should already have a directory
// on this disk. That is assumed for a partition from a metadata snapshot, whose creation offset is unknown. A log
// directory taken over from Kafka has no applied offset, so its missing partitions are created, as Kafka does.
func (d *logDir) shouldExist(created model.Offset) bool {
	return d.appliedOffset > 0 && (created == model.NoOffset || created < d.appliedOffset)
}

// writeApplied records that all partitions assigned before metadata offset end have directories here. It does nothing if
// a partition could not be created, so that the next startup retries that partition.
func (d *logDir) writeApplied(end model.Offset) error {
	if d.uncreated.Len() > 0 {
		return nil
	}
	end = max(end, <-d.appliedTurn)
	defer func() { d.appliedTurn <- end }()
	return checkpoints.WriteApplied(d.dir, end)
}

// notePublished passes an image whose partitions have been created to runAppliedWriter, replacing any image that it has
// not taken yet. The caller holds changing.
func (r *Replicas) notePublished(image *metadata.Image) {
	select {
	case <-r.published:
	default:
	}
	r.published <- image
}

// runAppliedWriter stores the applied offset in the background after every metadata change. At startup, that offset
// reveals whether the metadata log has lost its last records. If the node did not notice such a loss, it could help
// elect a lagging voter, which would make the intact voter truncate those records too.
func (r *Replicas) runAppliedWriter(ctx context.Context) {
	for {
		select {
		case image := <-r.published:
			i := slices.IndexFunc(r.disks, func(d *logDir) bool { return d.failure() == nil })
			if i >= 0 && len(image.Nodes()) > 1 {
				r.disks[i].checkDiskError(r.disks[i].writeApplied(image.End()))
			}
		case <-ctx.Done():
			return
		}
	}
}
