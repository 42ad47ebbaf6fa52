package commitlog

import (
	"errors"
	"slices"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// FinishAll is [PendingRecoveryPoint.Finish] for many logs on one file system, and returns an error or nil for each.
// The sync argument syncs the whole file system. FinishAll calls it once for file contents and once more for
// renames, whereas Finish syncs several files per log. If sync is nil, because it is unavailable or not worthwhile,
// each log is finished separately.
func FinishAll(pendingPoints []*PendingRecoveryPoint, sync func() error) (points []RecoveryPoint, errs []error) {
	points, errs = make([]RecoveryPoint, len(pendingPoints)), make([]error, len(pendingPoints))
	var err error
	if sync != nil {
		err = syncAll(pendingPoints, errs, sync)
	}
	for i, m := range pendingPoints {
		if sync != nil && err == nil {
			points[i], errs[i] = m.finishSynced(nil, errs[i])
			continue
		}
		rp, own := m.Finish() // If the shared sync failed, each log syncs its own files.
		points[i], errs[i] = rp, errors.Join(err, own)
	}
	return points, errs
}

// syncAll returns the error of the shared sync, and stores per-log errors in errs.
func syncAll(pendingPoints []*PendingRecoveryPoint, errs []error, sync func() error) error {
	for i, m := range pendingPoints {
		errs[i] = m.stage()
	}
	// Sync the staged files before renaming them, or a power failure could leave an incomplete file under its final
	// name. The second sync makes the renames durable.
	if err := sync(); err != nil {
		return err
	}
	placed := false
	for i, m := range pendingPoints {
		if errs[i] == nil && m.staged.hasFiles() {
			placed, errs[i] = true, m.renameStaged()
		}
	}
	if !placed {
		return nil
	}
	return sync()
}

// staged lists what a PendingRecoveryPoint has written to temporary files.
type staged struct {
	snapshot bool
	epochs   []EpochStart
	stored   int // The write count of the leader epoch checkpoint at staging time.
}

func (s staged) hasFiles() bool { return s.snapshot || s.epochs != nil }

// stage writes the leader epoch checkpoint and the producer snapshot to temporary files, without syncing.
func (m *PendingRecoveryPoint) stage() error {
	l := m.log
	l.epochs.mu.Lock()
	defer l.epochs.mu.Unlock()
	if l.epochs.mu.unflushed {
		if err := vfs.WriteTemporary(l.fs, l.epochFile(), FormatEpochs(l.epochs.mu.list)); err != nil {
			return l.wrap("recovery point", err)
		}
		m.staged.epochs, m.staged.stored = l.epochs.mu.list, l.epochs.mu.stored
	}
	if m.snapshot == nil {
		return nil
	}
	m.staged.snapshot = true
	return l.wrap("recovery point", vfs.WriteTemporary(l.fs, m.snapshotFile(), m.snapshot))
}

// renameStaged renames the staged files to their final names.
func (m *PendingRecoveryPoint) renameStaged() error {
	l := m.log
	l.append.Lock()
	defer l.append.Unlock()
	l.epochs.mu.Lock()
	defer l.epochs.mu.Unlock()
	if m.stagedEpochsLocked() {
		if err := vfs.PlaceTemporary(l.fs, l.epochFile()); err != nil {
			return l.wrap("recovery point", err)
		}
	}
	if !m.staged.snapshot {
		return nil
	}
	return l.wrap("recovery point", m.renameSnapshotHeld())
}

// renameSnapshotHeld renames the snapshot to its final name. If the log was truncated since BeginRecoveryPoint, it
// discards the snapshot, because other records may now have its offsets. The caller holds append, which excludes
// truncations.
func (m *PendingRecoveryPoint) renameSnapshotHeld() error {
	l := m.log
	l.mu.Lock()
	cut := l.mu.generation != m.recoveryPoint.Generation
	l.mu.Unlock()
	if cut {
		return l.fs.Remove(m.snapshotFile() + ".tmp")
	}
	return vfs.PlaceTemporary(l.fs, m.snapshotFile())
}

// stagedEpochsLocked reports whether the staged leader epoch checkpoint is still usable. It is not if the checkpoint
// has been written since staging, because that version is newer.
func (m *PendingRecoveryPoint) stagedEpochsLocked() bool {
	return m.staged.epochs != nil && m.staged.stored == m.log.epochs.mu.stored
}

// finishSynced is Finish after a shared sync. syncErr is the error from syncing this log's segments, and stageErr the error
// from staging and renaming its other files.
func (m *PendingRecoveryPoint) finishSynced(syncErr, stageErr error) (RecoveryPoint, error) {
	l := m.log
	defer l.pendingRecoveryPoints.Done()
	if err := l.FinishSync(m.sync, syncErr); err != nil || stageErr != nil {
		return RecoveryPoint{}, errors.Join(err, stageErr)
	}
	if err := m.finishEpochs(); err != nil {
		return RecoveryPoint{}, l.wrap("recovery point", err)
	}
	return m.complete()
}

func (m *PendingRecoveryPoint) finishEpochs() error {
	l := m.log
	l.epochs.mu.Lock()
	defer l.epochs.mu.Unlock()
	if m.stagedEpochsLocked() {
		l.epochs.mu.unflushed = !slices.Equal(m.staged.epochs, l.epochs.mu.list)
		return nil
	}
	return l.flushEpochsLocked()
}

func (m *PendingRecoveryPoint) snapshotFile() string {
	return m.log.path(m.recoveryPoint.Offset, snapshotSuffix)
}
