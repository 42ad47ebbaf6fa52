package commitlog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/barnabas-log/barnabas/internal/lib/invariant"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog/gaps"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// StateFile holds all that Barnabas stores about a log beyond Kafka's files. A log that has only been appended to,
// with ordered timestamps, has none. docs/internals/formats/log-directory.md specifies it.
const StateFile = "barnabas-state"

const (
	stateVersion = 1
	// maxStateFile allows for a producer snapshot, which the file holds while the log restarts above remote storage.
	maxStateFile = 2 * maxSnapshot
)

// errChecksum reports a file of Barnabas's own that is damaged.
var errChecksum = errors.New("wrong checksum")

// state is the content of StateFile. Its field names are part of the format. A state is never modified:
// [Log.updateState] replaces it.
type state struct {
	Version int
	// Revision counts the changes to the state. Each recovery point stores the current revision, so that Open can detect
	// a state that is missing or outdated.
	Revision int64
	// MigratedAt identifies the recovery point at which an earlier release's files were migrated into this state, so
	// that they are not migrated twice.
	MigratedAt [3]int64 `json:",omitzero"`
	// Start is the log start offset that was last requested, or the end of deleted segments; see [Log.RecordDeletions].
	Start model.Offset `json:",omitzero"`
	// Truncations lists the truncations that may invalidate a stored recovery point.
	Truncations []truncation `json:",omitempty"`
	// Lost and Doubt are returned by [Log.Lost] and [Log.Doubt].
	Lost  bool   `json:",omitzero"`
	Doubt string `json:",omitzero"`
	// Unverifiable is returned by [Log.Unverifiable].
	Unverifiable bool `json:",omitzero"`
	// Stored distinguishes the gaps that compaction left from lost records.
	gaps.Stored
	// RemovedEnd is returned by [Log.RemovedEnd].
	RemovedEnd model.Offset `json:",omitzero"`
	// TxnSums cover the entries of all transaction indexes whose abort marker is below TxnsEnd.
	TxnsEnd model.Offset `json:",omitzero"`
	TxnSums []txnSum     `json:",omitempty"`
	// MaxTimes are sorted by base offset. The slice is replaced, never modified.
	MaxTimes []timeRecord `json:",omitempty"`
	// Remote is nil unless the log is tiered.
	Remote *remoteRecord `json:",omitempty"`
}

// remoteRecord is the stored form of a [Remote].
type remoteRecord struct {
	Remote
	// Restarting is set while the log is being restarted at End with the snapshot in Producers.
	Restarting bool   `json:",omitempty"`
	Producers  []byte `json:",omitempty"`
}

func (s *state) clone() *state {
	c := *s
	c.Truncations, c.Segments, c.TxnSums = slices.Clone(s.Truncations), slices.Clone(s.Segments), slices.Clone(s.TxnSums)
	return &c
}

// equal reports whether two states have the same stored form. The first test only saves time: most updates change nothing.
func (s *state) equal(other *state) bool {
	return reflect.DeepEqual(s, other) || bytes.Equal(s.format(), other.format())
}

// format returns a line with the checksum, and the state as JSON. The version is inside the checksummed part, so that
// damage cannot be mistaken for a later release's file.
func (s *state) format() []byte {
	body, err := json.Marshal(s)
	invariant.Must(err == nil, "the state is not JSON")
	return fmt.Appendf(nil, "%08x\n%s", crc32.Checksum(body, castagnoli), body)
}

// parseState is the reverse of format. Damage yields errChecksum.
func parseState(b []byte) (*state, error) {
	sum, body, _ := bytes.Cut(b, []byte("\n"))
	if string(sum) != fmt.Sprintf("%08x", crc32.Checksum(body, castagnoli)) {
		return nil, errChecksum
	}
	s := &state{}
	err := json.Unmarshal(body, s)
	switch {
	case s.Version != stateVersion:
		return nil, fmt.Errorf("unsupported version %d: run the release that wrote it", s.Version)
	case err == nil && s.Remote != nil:
		err = s.Remote.validate()
	}
	return s, err
}

// readState reads StateFile or, if an earlier release ran last, that release's files. It changes nothing. If a file
// is damaged, missing or older than the recovery point says, the result has a Doubt.
func (o *opener) readState(ls dirListing) (stored, current *state, err error) {
	stored = &state{Version: stateVersion}
	point, problem := o.given.RecoveryPoint, ""
	if ls.private[StateFile] {
		b, err := vfs.ReadFile(o.fs, filepath.Join(o.dir, StateFile), maxStateFile)
		if err != nil {
			return nil, nil, err
		}
		if s, err := parseState(b); errors.Is(err, errChecksum) {
			problem = StateFile + " was damaged"
		} else if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", StateFile, err)
		} else {
			stored = s
		}
	}
	missingFromCopy := o.given.HadState && !ls.private[StateFile]
	if problem == "" && (stored.Revision < point.Revision || missingFromCopy) {
		problem = StateFile + " was missing or outdated"
	}
	current = stored.clone()
	migratedAt := [...]int64{int64(point.Offset), point.Position, point.Generation + 1}
	if point.Revision == LegacyRevision && stored.MigratedAt != migratedAt {
		// After a downgrade, the state is older than the earlier release's files.
		current = &state{Version: stateVersion, Revision: stored.Revision, MigratedAt: migratedAt, RemovedEnd: stored.RemovedEnd}
		if stored.Revision == 0 {
			stored.MigratedAt = migratedAt // Do not create StateFile only to store MigratedAt.
		}
	} else if stored.Revision > 0 && problem == "" {
		return stored, current, nil
	}
	damaged, err := o.readLegacyFiles(ls, current)
	if problem = cmp.Or(problem, damaged); problem != "" {
		// Assume that all tombstones below the cleaner checkpoint were removed. At worst a lagging replica is rebuilt.
		current.Doubt, current.RemovedEnd = problem, max(current.RemovedEnd, o.cleanedAtOpen)
		current.Revision, current.Unverifiable = max(current.Revision, point.Revision), true
		current.Distrust()
	}
	return stored, current, err
}

// loadState reads the state, and stores it if it was migrated or repaired.
func (o *opener) loadState(ls dirListing) error {
	stored, current, err := o.readState(ls)
	if err != nil {
		return err
	}
	o.state.Store(stored)
	if err := o.updateState(func(s *state) { *s = *current }); err != nil {
		return err
	}
	// Remove the legacy files only after StateFile durably holds their content.
	if err := o.removeLegacyFiles(ls); err != nil {
		return err
	}
	return o.restoreRemoteFile(ls)
}

// updateState changes the state durably. change gets a copy, and must not block.
func (l *Log) updateState(change func(*state)) error {
	l.stateWrite.Lock()
	defer l.stateWrite.Unlock()
	old := l.state.Load()
	s := old.clone()
	if change(s); s.equal(old) {
		return nil
	}
	if old.Revision > 0 && l.isStateFileBelow(old.Revision) {
		// The file on disk is missing or older than the one that this log wrote, so the directory may have been
		// replaced. The new file must not make it look intact.
		s.Unverifiable, s.Doubt = true, StateFile+" was replaced while the log was open"
	}
	s.Revision++
	if err := vfs.WriteFile(l.fs, filepath.Join(l.dir, StateFile), s.format()); err != nil {
		return err
	}
	// Publish the state only once it is durable, so that no caller acts on a change that a crash can undo.
	l.state.Store(s)
	if s.Remote == old.Remote {
		return nil
	}
	return l.writeRemoteFile(s.Remote)
}

// isStateFileBelow reports whether StateFile is missing, or is intact and older than a revision.
func (l *Log) isStateFileBelow(revision int64) bool {
	b, err := vfs.ReadFile(l.fs, filepath.Join(l.dir, StateFile), maxStateFile)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	s, err := parseState(b)
	return err == nil && s.Revision < revision
}

// IsCoveredBy reports whether a recovery point describes the log as it is, so that a new one would add nothing.
func (l *Log) IsCoveredBy(p RecoveryPoint) bool {
	return p.Offset == l.End() && p.Start == l.Start() && max(0, p.Revision) == l.state.Load().Revision && !l.rebuilt.Load()
}
