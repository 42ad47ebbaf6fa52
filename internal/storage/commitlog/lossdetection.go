package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// LostFile marks a log that lost records at its end. It outlives the recovery point that revealed the loss,
// so that a second restart does not make the log look complete.
const LostFile = "barnabas-lost"

// reportSyncedDataLost raises [EventSyncedDataLost] if the recovered log ends below its recovery point, because that
// point's segment was shortened or deleted.
func (l *Log) reportSyncedDataLost() {
	point := l.recoveryPoint
	if l.mu.end >= point.Offset {
		return
	}
	missing := point.Position
	if s := l.active(); s.base == point.Segment {
		missing -= s.size
	}
	l.event(Event{Kind: EventSyncedDataLost, Segment: point.Segment, Offset: point.Offset, Bytes: missing})
}

// DetectLoss reports whether the log lacks records that it once held durably, and records that in [LostFile].
// committed is the checkpointed high watermark. Call it right after [Open], before an append or a new recovery point.
func (l *Log) DetectLoss(committed model.Offset) (bool, error) {
	file := filepath.Join(l.dir, LostFile)
	had := max(l.recoveryPoint.Offset, committed)
	if end := l.End(); end < had {
		text := fmt.Appendf(nil, "The log ended at offset %d, and recovery found it to end at %d.\n", had, end)
		err := vfs.WriteFile(l.fs, file, text)
		if err == nil && end < l.recoveryPoint.Offset {
			err = l.invalidateAfterLoss()
		}
		return true, l.wrap("record loss", err)
	}
	_, err := l.fs.Stat(file)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return true, l.wrap("detect loss", err)
}

// invalidateAfterLoss records the loss as a truncation. Otherwise, after a crash before the next recovery point, the
// old recovery point would wrongly cover the records appended since, whose leader epochs and indexes may be unwritten.
func (l *Log) invalidateAfterLoss() error {
	l.removal.Lock()
	defer l.removal.Unlock()
	l.append.Lock()
	defer l.append.Unlock()
	if err := l.recordTruncation(truncation{offset: l.End(), segment: l.active().base}); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.generation++
	return nil
}

// hasCheckpointedIndexes reports whether the index files of the recovery point's segment have as many entries as the
// recovery point says.
func (l *Log) hasCheckpointedIndexes() bool {
	for suffix, size := range map[string]int64{
		indexSuffix: int64(l.recoveryPoint.IndexEntries) * offsetWidth, timeSuffix: int64(l.recoveryPoint.TimeEntries) * timeWidth,
	} {
		if size == 0 {
			continue
		}
		if info, err := l.fs.Stat(l.path(l.recoveryPoint.Segment, suffix)); err == nil && info.Size < size {
			return false
		}
	}
	return true
}

// ClearLoss removes [LostFile].
func (l *Log) ClearLoss() error {
	err := l.fs.Remove(filepath.Join(l.dir, LostFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = l.fs.SyncDir(l.dir)
	}
	return l.wrap("forget loss", err)
}
