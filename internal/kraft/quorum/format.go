package quorum

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// Formatting, by kafka-storage format or barnabas format, leaves a cluster's bootstrap records in the data
// directory: its feature levels and SCRAM users. Kafka 4.4 puts them into the snapshot at offset 0, next to the
// initial voters. Earlier Kafka versions put them into a separate file.
//
// The bootstrap records are not replicated state. Each formatted node has its own copy, with its own salts, and
// brokers have none. The first active controller appends its copy to the log, from which all nodes then get the same
// records.

// BootstrapFile is the name of the file with the bootstrap records, in the data directory.
const BootstrapFile = "bootstrap.checkpoint"

// WriteBootstrapFile stores the first records of a cluster in a data directory, which need not have an identity yet.
func WriteBootstrapFile(fsys vfs.FS, dataDir string, records []metadata.Record, now time.Time) error {
	return writeInitial(fsys, filepath.Join(dataDir, BootstrapFile), records, nil, now)
}

// WriteInitialSnapshot stores the first records of a cluster and its initial voters, which may be nil.
func WriteInitialSnapshot(fsys vfs.FS, dataDir string, records []metadata.Record, voters []raft.Voter, now time.Time) error {
	dir := filepath.Join(dataDir, datadir.MetadataLog)
	if err := datadir.MakeDir(fsys, dir); err != nil {
		return err
	}
	return writeInitial(fsys, filepath.Join(dir, snapshotName(0, 0)), records, voters, now)
}

func writeInitial(fsys vfs.FS, path string, records []metadata.Record, voters []raft.Voter, now time.Time) error {
	b, err := encodeSnapshot(records, voters, 0, 0, now.UnixMilli())
	if err != nil {
		return err
	}
	return vfs.WriteFile(fsys, path, b)
}

// readInitial reads a file in the format of the snapshot at offset 0, and reports whether it exists.
func readInitial(fsys vfs.FS, path string) (s snapshot, found bool, err error) {
	b, err := vfs.ReadFile(fsys, path, maxSnapshotBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return s, false, nil
	}
	if err != nil {
		return s, false, err
	}
	if s, err = parseSnapshot(snapshotName(0, 0), b); err != nil {
		return s, false, fmt.Errorf("%s: damaged, so the formatted users and features are unknown: empty the data directory and format it again: %w", path, err)
	}
	return s, true, nil
}

// InspectFormat reports whether a data directory is formatted and has no metadata yet, and returns the initial voters
// that it names. It changes nothing.
func InspectFormat(fsys vfs.FS, dataDir string) (formatted bool, voters []raft.Voter, err error) {
	dir := filepath.Join(dataDir, datadir.MetadataLog)
	infos, err := fsys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, nil, err
	}
	for _, i := range infos {
		if at, ok := parseSnapshotName(i.Name); ok && at.Offset > 0 || strings.HasSuffix(i.Name, ".log") && i.Size > 0 {
			return false, nil, nil
		}
	}
	s, found, err := readInitial(fsys, filepath.Join(dir, snapshotName(0, 0)))
	if err == nil && !found {
		_, found, err = readInitial(fsys, filepath.Join(dataDir, BootstrapFile))
	}
	return found, s.voters, err
}

// bootstrapVoters bootstraps the log of a new cluster. As in Kafka's storage format command, the snapshot at offset 0
// lists the voters. It also writes a quorum-state with no vote cast.
func (q *Quorum) bootstrapVoters() error {
	if err := q.createState(); err != nil {
		return err
	}
	s, err := q.loadSnapshot()
	if err != nil || s.Offset > 0 || s.voters != nil {
		return err
	}
	return q.opts.Dir.WithReserve(func() error {
		return WriteInitialSnapshot(q.fs, q.opts.Dir.Path(), s.bootstrapRecords, q.opts.InitialVoters, q.opts.Now())
	})
}

// createState writes the quorum-state of a voter that has never voted, unless the file exists.
func (q *Quorum) createState() error {
	_, err := q.fs.Stat(q.path(stateFile))
	if errors.Is(err, fs.ErrNotExist) {
		return q.writeState(dynamicQuorumState{int32(model.NoNode), 0, int32(model.NoNode), model.UUID{}.String(), 1})
	}
	return err
}

// adoptFormat loads the bootstrap records from the snapshot at offset 0 or from the bootstrap file, in case this
// node becomes the first active controller. The log must be open.
func (q *Quorum) adoptFormat(s *snapshot) error {
	first, err := q.firstRecords()
	if err != nil {
		return err
	}
	if first != nil && !slices.ContainsFunc(first, setsMetadataVersion) {
		// An earlier release treated the snapshot's records as committed state, and the log depends on them. Keep the
		// snapshot's image.
		return nil
	}
	s.image = metadata.Empty()
	if s.voters != nil && q.log.End() == 0 { // The format command writes no quorum-state, so create it at the first start.
		if err := q.createState(); err != nil {
			return err
		}
	}
	records := s.bootstrapRecords
	if len(records) == 0 {
		file, _, err := readInitial(q.fs, filepath.Join(q.opts.Dir.Path(), BootstrapFile))
		if err != nil && first == nil {
			return err
		}
		records = file.bootstrapRecords
	}
	if len(records) == 0 || q.opts.CompleteFormat == nil {
		return nil
	}
	if first == nil {
		q.formatted = records
	}
	q.bootstrapRecords, err = q.opts.CompleteFormat(records)
	return err
}

// firstRecords returns the first batch of metadata records in the log, or nil if there is none.
func (q *Quorum) firstRecords() (records []metadata.Record, err error) {
	err = q.log.Scan(0, func(b record.Batch) (err error) {
		if b.IsControl() {
			return nil
		}
		records, err = decodeRecords(b)
		return cmp.Or(err, errStopScan)
	})
	if errors.Is(err, errStopScan) {
		err = nil
	}
	return records, err
}

func setsMetadataVersion(r metadata.Record) bool {
	m, ok := r.Message.(*wire.FeatureLevelRecord)
	return ok && m.Name == metadata.MetadataVersion
}

// FormattedRecords returns the records with which the directory was formatted, if the log had no metadata at Open.
func (q *Quorum) FormattedRecords() []metadata.Record { return q.formatted }
