package commitlog

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"

	storage "github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// The checkpoint file holds the recovery point. docs/internals/formats/log-directory.md specifies it.
const (
	checkpointFile     = "commitlog-checkpoint"
	checkpointVersion  = 1
	maxCheckpointBytes = 1024
)

func (l *Log) checkpointPath() string { return filepath.Join(l.dir, checkpointFile) }

// checkpointLocked syncs the log and stores its recovery point.
func (l *Log) checkpointLocked() error {
	point, err := l.log.Checkpoint(nil)
	if err != nil {
		return err
	}
	if err := vfs.WriteFile(l.fs, l.checkpointPath(), formatCheckpoint(point)); err != nil {
		return fmt.Errorf("commitlog: checkpoint: %w", err)
	}
	l.log.RecoveryPointStored(point)
	l.write.checkpointed = point.Segment
	return nil
}

func formatCheckpoint(p storage.RecoveryPoint) []byte {
	line := fmt.Appendf(nil, "%d %d %d %d %d %d %d %d %d %d\n", checkpointVersion,
		p.Offset, p.Segment, p.Position, p.Start, p.MaxTimestamp, p.MaxTimestampOffset, p.IndexEntries, p.TimeEntries, p.Generation)
	return fmt.Appendf(line, "%08x\n", crc32.ChecksumIEEE(line))
}

// readCheckpoint returns the stored recovery point. Without a file it returns the zero one, with which the whole log
// is verified.
func (l *Log) readCheckpoint() (p storage.RecoveryPoint, err error) {
	text, err := vfs.ReadFile(l.fs, l.checkpointPath(), maxCheckpointBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	if err != nil {
		return p, fmt.Errorf("commitlog: checkpoint: %w", err)
	}
	var version int
	_, err = fmt.Sscan(string(text), &version,
		&p.Offset, &p.Segment, &p.Position, &p.Start, &p.MaxTimestamp, &p.MaxTimestampOffset, &p.IndexEntries, &p.TimeEntries, &p.Generation)
	if err != nil || string(formatCheckpoint(p)) != string(text) { // This checks the version and the checksum.
		return p, fmt.Errorf("%w: %s is corrupt or from a newer version; delete it to verify the whole log instead", ErrDamaged, l.checkpointPath())
	}
	return p, nil
}
