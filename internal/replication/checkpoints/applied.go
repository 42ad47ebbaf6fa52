package checkpoints

import (
	"fmt"
	"hash/crc32"
	"maps"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// AppliedFile stores the metadata offset up to which the node has created its assigned partition directories. It has the
// format of Kafka's checkpoint files. Each topic creation waits for this file to be written, so it is separate from the
// far larger file of recovery points.
const AppliedFile = "barnabas-applied"

// appliedKey returns the key under which AppliedFile stores the offset. appliedSumKey returns the key of the offset's
// checksum, which earlier releases do not write.
func appliedKey() model.Partition    { return model.Partition{Topic: metadata.LogTopic} }
func appliedSumKey() model.Partition { return model.Partition{Topic: "checksum"} }

func appliedEntries(end model.Offset) datadir.Offsets {
	sum := crc32.ChecksumIEEE(fmt.Append(nil, int64(end)))
	return datadir.Offsets{appliedKey(): end, appliedSumKey(): model.Offset(sum)}
}

// ReadAppliedFile returns the offset in AppliedFile, or 0 if there is none.
func ReadAppliedFile(d *datadir.Dir) (model.Offset, error) {
	offsets, err := d.Checkpoint(AppliedFile)
	end := offsets[appliedKey()]
	if len(offsets) > 1 && !maps.Equal(offsets, appliedEntries(end)) {
		return 0, fmt.Errorf("%s: %w: wrong checksum", filepath.Join(d.Path(), AppliedFile), datadir.ErrDamaged)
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
	return d.WriteCheckpoint(AppliedFile, datadir.Offsets{})
}

// readApplied returns the applied offset stored in d, and whether d is a copy of the directory that stored it.
func readApplied(d *datadir.Dir) (end model.Offset, copied bool) {
	_, known, err := d.ReadRecoveryPoints()
	if err != nil {
		return 0, false
	}
	end, err = ReadAppliedFile(d)
	return end, err == nil && !known
}

// WriteApplied stores the applied offset.
func WriteApplied(d *datadir.Dir, end model.Offset) error {
	return d.WriteCheckpoint(AppliedFile, appliedEntries(end))
}
