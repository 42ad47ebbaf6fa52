package replicas

import (
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"path/filepath"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// appliedFile stores the metadata offset up to which the node has created its assigned partition directories. It has the
// format of Kafka's checkpoint files. Each topic creation waits for this file to be written, so it is separate from the
// far larger file of recovery points.
const appliedFile = "barnabas-applied"

// appliedKey returns the key under which appliedFile stores the offset. appliedSumKey returns the key of the offset's
// checksum, which earlier releases do not write.
func appliedKey() model.Partition    { return model.Partition{Topic: metadata.LogTopic} }
func appliedSumKey() model.Partition { return model.Partition{Topic: "checksum"} }

func appliedEntries(end model.Offset) datadir.Offsets {
	sum := crc32.ChecksumIEEE(fmt.Append(nil, int64(end)))
	return datadir.Offsets{appliedKey(): end, appliedSumKey(): model.Offset(sum)}
}

// readAppliedFile returns the offset in appliedFile, or 0 if there is none.
func readAppliedFile(d *datadir.Dir) (model.Offset, error) {
	offsets, err := d.Checkpoint(appliedFile)
	end := offsets[appliedKey()]
	if len(offsets) > 1 && !maps.Equal(offsets, appliedEntries(end)) {
		return 0, fmt.Errorf("%s: %w: wrong checksum", filepath.Join(d.Path(), appliedFile), datadir.ErrDamaged)
	}
	return end, err
}

// AppliedOffset returns the metadata offset up to which the node has created its partitions in d. The metadata log
// was synced at least that far. AppliedOffset returns 0 if the offset is unknown, or if d is a copy, whose files may
// have been copied at different times.
func AppliedOffset(d *datadir.Dir) model.Offset {
	end, copied := readApplied(d)
	if copied {
		return 0
	}
	return end
}

// IsCopiedDir reports whether d is a copy of a data directory in which partitions were created.
func IsCopiedDir(d *datadir.Dir) bool {
	end, copied := readApplied(d)
	return copied && end > 0
}

// ResetAppliedOffset clears the applied offset of d because its metadata log starts over.
func ResetAppliedOffset(d *datadir.Dir) error {
	return d.WriteCheckpoint(appliedFile, datadir.Offsets{})
}

// readApplied returns the applied offset stored in d, and whether d is a copy of the directory that stored it.
func readApplied(d *datadir.Dir) (end model.Offset, copied bool) {
	_, known, err := d.ReadRecoveryPoints()
	if err != nil {
		return 0, false
	}
	end, err = readAppliedFile(d)
	return end, err == nil && !known
}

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
	return d.dir.WriteCheckpoint(appliedFile, appliedEntries(end))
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
