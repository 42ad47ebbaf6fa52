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

// DetectLoss reports whether the log lacks records that it once held durably, and records that in [LostFile].
// committed is the checkpointed high watermark. Call it right after [Open], before a new mark is taken.
func (l *Log) DetectLoss(committed model.Offset) (bool, error) {
	file := filepath.Join(l.dir, LostFile)
	had := max(l.mark.Offset, committed)
	if end := l.End(); end < had {
		text := fmt.Appendf(nil, "The log ended at offset %d, and recovery found it to end at %d.\n", had, end)
		return true, l.wrap("record loss", vfs.WriteFile(l.fs, file, text))
	}
	_, err := l.fs.Stat(file)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return true, l.wrap("detect loss", err)
}

// ForgetLoss removes [LostFile].
func (l *Log) ForgetLoss() error {
	err := l.fs.Remove(filepath.Join(l.dir, LostFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = l.fs.SyncDir(l.dir)
	}
	return l.wrap("forget loss", err)
}
