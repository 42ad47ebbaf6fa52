package commitlog

import (
	"errors"
	"slices"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// FinishAll is [Marking.Finish] for logs on one file system, with an error or nil for
// each. sync makes durable all that is there: it is called for what the files hold, and once more
// for names, where Finish syncs several files of each log. nil says that there
// is no such call, or that it is not worth its while.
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
		mark, own := m.Finish() // After an error each finds out what is durable of its log.
		marks[i], errs[i] = mark, errors.Join(err, own)
	}
	return marks, errs
}

// syncAll returns the error of a sync; errs gets those of single logs.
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

// staged is what a marking has written beside the log under temporary names.
type staged struct {
	snapshot bool
	epochs   []EpochStart
	stored   int // How often the file of the epochs had been written before.
}

// stage writes what the mark needs beside the batches; nothing is durable yet.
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

// place gives the files that stage has written their names.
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

// placeSnapshotHeld gives the snapshot its name, unless a truncation came since the mark began:
// its records may be gone, and others have their offsets. Caller holds append, as truncations do.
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

// stagedEpochsLocked reports whether the file of the epochs is still this marking's to
// write: whoever wrote it meanwhile knew more.
func (m *Marking) stagedEpochsLocked() bool {
	return m.staged.epochs != nil && m.staged.stored == m.l.epochs.mu.stored
}

// finishSynced is Finish after everything was synced; beside is what came of the files
// beside the batches.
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
