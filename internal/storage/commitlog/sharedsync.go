package commitlog

import (
	"errors"
	"slices"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// FinishAll is [PendingRecoveryPoint.Finish] for many logs on one file system, and returns an error or nil for each. sync syncs
// the whole file system. It is called once for file contents and once more for renames, whereas Finish syncs
// several files per log. If sync is nil, because it is unavailable or not worthwhile, each log is finished
// separately.
func FinishAll(markings []*Marking, sync func() error) (marks []Mark, errs []error) {
	marks, errs = make([]Mark, len(markings)), make([]error, len(markings))
	var err error
	if sync != nil {
		err = syncAll(markings, errs, sync)
	}
	for i, m := range markings {
		if sync != nil && err == nil {
			marks[i], errs[i] = m.finishSynced(errs[i])
			continue
		}
		mark, own := m.Finish() // If the shared sync failed, each log syncs its own files.
		marks[i], errs[i] = mark, errors.Join(err, own)
	}
	return marks, errs
}

// syncAll returns the error of the shared sync, and stores per-log errors in errs.
func syncAll(markings []*Marking, errs []error, sync func() error) error {
	for i, m := range markings {
		errs[i] = m.stage()
	}
	if err := sync(); err != nil {
		return err
	}
	placed := false
	for i, m := range markings {
		if errs[i] == nil && (m.staged.snapshot || m.staged.epochs != nil) {
			placed, errs[i] = true, m.place()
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

// stage writes the leader epoch checkpoint and the producer snapshot to temporary files, without syncing.
func (m *Marking) stage() error {
	l := m.l
	l.epochs.mu.Lock()
	defer l.epochs.mu.Unlock()
	if l.epochs.mu.ahead {
		if err := vfs.WriteTemporary(l.fs, l.epochFile(), FormatEpochs(l.epochs.mu.list)); err != nil {
			return l.wrap("mark", err)
		}
		m.staged.epochs, m.staged.stored = l.epochs.mu.list, l.epochs.mu.stored
	}
	if m.snapshot == nil {
		return nil
	}
	m.staged.snapshot = true
	return l.wrap("mark", vfs.WriteTemporary(l.fs, m.snapshotFile(), m.snapshot))
}

// place renames the staged files to their final names.
func (m *Marking) place() error {
	l := m.l
	l.append.Lock()
	defer l.append.Unlock()
	l.epochs.mu.Lock()
	defer l.epochs.mu.Unlock()
	if m.stagedEpochsLocked() {
		if err := vfs.PlaceTemporary(l.fs, l.epochFile()); err != nil {
			return l.wrap("mark", err)
		}
	}
	if !m.staged.snapshot {
		return nil
	}
	return l.wrap("mark", m.placeSnapshotHeld())
}

// placeSnapshotHeld renames the snapshot to its final name. If the log was truncated since BeginMark, it discards
// the snapshot, because other records may now have its offsets. The caller holds append, which excludes
// truncations.
func (m *Marking) placeSnapshotHeld() error {
	l := m.l
	l.mu.Lock()
	cut := l.mu.generation != m.mark.Generation
	l.mu.Unlock()
	if cut {
		return l.fs.Remove(m.snapshotFile() + ".tmp")
	}
	return vfs.PlaceTemporary(l.fs, m.snapshotFile())
}

// stagedEpochsLocked reports whether the staged leader epoch checkpoint is still usable. Any version written since
// is newer.
func (m *Marking) stagedEpochsLocked() bool {
	return m.staged.epochs != nil && m.staged.stored == m.l.epochs.mu.stored
}

// finishSynced is Finish after a shared sync. stageErr is the error from staging and renaming this log's files.
func (m *Marking) finishSynced(beside error) (Mark, error) {
	l := m.l
	defer l.markings.Done()
	if err := l.FinishSync(m.sync, nil); err != nil || beside != nil {
		return Mark{}, errors.Join(err, beside)
	}
	l.epochs.mu.Lock()
	defer l.epochs.mu.Unlock()
	if m.stagedEpochsLocked() {
		l.epochs.mu.ahead = !slices.Equal(m.staged.epochs, l.epochs.mu.list)
		return m.mark, nil
	}
	return m.mark, l.wrap("mark", l.keepEpochsLocked())
}

func (m *Marking) snapshotFile() string { return m.l.path(m.mark.Offset, snapshotSuffix) }
