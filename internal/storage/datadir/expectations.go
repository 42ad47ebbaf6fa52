package datadir

import (
	"errors"
	"slices"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// Expectations is what the files of a data directory say that its logs must hold.
type Expectations struct {
	dir      *Dir
	recovery Recovery
	cleaned  Offsets
	journal  JournalContents
}

// ReadExpectations reads what a startup would read before it opens the logs. It neither locks nor changes the
// directory. A checkpoint that cannot be parsed counts as empty.
func ReadExpectations(fsys vfs.FS, path string) (_ *Expectations, err error) {
	e := &Expectations{dir: &Dir{fs: fsys, path: path}}
	if e.recovery, err = e.dir.peekRecovery(func(*Recovery, string) bool { return true }); err != nil {
		return nil, err
	}
	if e.cleaned, err = e.dir.Checkpoint(CleanerFile); err != nil && !errors.Is(err, ErrDamaged) {
		return nil, err
	}
	if e.journal, err = e.dir.ReadJournal(); err != nil {
		return nil, err
	}
	return e, nil
}

// Options returns the recovery options with which a startup would open a log.
func (e *Expectations) Options(p model.Partition) commitlog.Options {
	id, _, _ := e.dir.TopicID(p.String()) // No journal entry belongs to a log without a readable id.
	return e.recovery.Options(p, commitlog.Options{CleanedTo: e.cleaned[p], Journal: e.journal.Entries[JournalKey{p, id}]})
}

// Dir returns the directory, which is not locked and must only be read.
func (e *Expectations) Dir() *Dir { return e.dir }

// JournalDamage returns [JournalContents.Damage].
func (e *Expectations) JournalDamage() error { return e.journal.Damage }

// Partitions returns the partitions that had records at a clean shutdown. After a crash it returns none, because the
// checkpoints may then list deleted partitions.
func (e *Expectations) Partitions() []model.Partition {
	if !e.recovery.Clean {
		return nil
	}
	return slices.DeleteFunc(sortedPartitions(e.recovery.HighWatermarks), func(p model.Partition) bool {
		return e.recovery.HighWatermarks[p] == 0
	})
}
