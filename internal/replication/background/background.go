// Package background has what the jobs that work on a node's logs share: their view of a log, and the pacing of their passes.
package background

import (
	"context"
	"errors"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// Dir is the log directory in which a pass works.
type Dir interface {
	Data() *datadir.Dir
	// Failure returns why the directory has failed, or nil.
	Failure() error
	// CheckError fails the directory if an error shows that its disk is faulty.
	CheckError(error)
}

// Rewritten is the bookkeeping for a log whose segments a pass rewrites.
type Rewritten interface {
	// RecoveryPoint returns the durable recovery point, below which segments may be rewritten.
	RecoveryPoint() commitlog.RecoveryPoint
	// CleanedOffset returns where the last compaction ended, or model.NoOffset. SetCleanedOffset stores that, unless the
	// partition has left the directory.
	CleanedOffset() model.Offset
	SetCleanedOffset(model.Offset) error
	// ScheduleFileRemoval has the files of the replaced segments removed.
	ScheduleFileRemoval()
}

// IsInterruption reports whether err is a benign interruption of a pass.
func IsInterruption(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, commitlog.ErrClosed) ||
		errors.Is(err, commitlog.ErrChanged) || errors.Is(err, partition.ErrNotLeader)
}

// IgnoreClosed ignores the error of a log that was closed concurrently.
func IgnoreClosed(err error) error {
	if errors.Is(err, commitlog.ErrClosed) {
		return nil
	}
	return err
}
