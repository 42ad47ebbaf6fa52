package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Verify returns the damage for which a starting node would reject the metadata log in a data directory. It changes
// nothing. Of the options it uses Self, Synced and FromBackup.
func Verify(fsys vfs.FS, dataDir string, opts Options) error {
	opts.Log = slog.New(slog.DiscardHandler)
	q := &Quorum{fs: fsys, dir: filepath.Join(dataDir, datadir.MetadataLog), opts: opts}
	s, err := q.loadSnapshot()
	if err != nil {
		return err
	}
	if err := q.checkIntegrity(s.Offset); err != nil {
		return err
	}
	segments, err := q.segments()
	if err != nil {
		return err
	}
	if len(segments) > 0 && segments[0] > s.Offset {
		return q.missingSnapshotError(segments[0], s)
	}
	if _, err := fsys.Stat(q.path(stateFile)); errors.Is(err, fs.ErrNotExist) && q.votesWithOthers(s, segments) {
		return q.missingStateError()
	}
	_, _, err = q.readState()
	return err
}

// votesWithOthers reports whether this node is one of several voters, as far as the files can be read.
func (q *Quorum) votesWithOthers(s snapshot, segments []model.Offset) bool {
	voters, hasRecords := s.voters, s.Offset > 0
	for _, base := range segments {
		// The caller reports unreadable batches.
		_ = commitlog.EachBatch(q.fs, q.path(commitlog.FileName(base, ".log")), func(_, _ int64, b record.Batch) error {
			changed, err := decodeVoters(b)
			if hasRecords = true; changed != nil {
				voters = changed
			}
			return err
		})
	}
	// A directory without records was only formatted, and gets its quorum-state at the first start.
	return hasRecords && len(voters) > 1 && slices.ContainsFunc(voters, func(v raft.Voter) bool { return v.ID == q.opts.Self })
}

func (q *Quorum) missingSnapshotError(start model.Offset, s snapshot) error {
	return fmt.Errorf("%s: the log starts at %d, but the newest snapshot that can be read ends at %d: restore the directory from a backup",
		q.dir, start, s.Offset)
}

func (q *Quorum) missingStateError() error {
	return fmt.Errorf("%s: missing, so this node does not know whom it voted for: restore it, or %s", q.path(stateFile), rejoinEmpty)
}
