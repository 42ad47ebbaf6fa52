package datadir

import (
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// RecoveryPoints holds the recovery point of each log.
type RecoveryPoints map[model.Partition]commitlog.RecoveryPoint

// marks is the content of MarksFile, the checksummed state of a data directory. While it is valid, Kafka's checkpoints
// are written for Kafka but not believed, because they have no checksum.
type marks struct {
	// valid is false if the file is missing or corrupt, the directory is a copy, or Kafka has run on it since.
	valid       bool
	fingerprint fingerprint
	owner       owner
	points      RecoveryPoints
	// highWatermarks and cleaned replace HighWatermarkFile and CleanerFile, unless they are nil.
	highWatermarks, cleaned Offsets
	// copied holds the points of a file that is intact, and invalid only because the directory is a copy.
	copied RecoveryPoints
}

// offsets returns the field that replaces one of Kafka's checkpoints, or nil if there is none.
func (m *marks) offsets(file string) *Offsets {
	switch file {
	case HighWatermarkFile:
		return &m.highWatermarks
	case CleanerFile:
		return &m.cleaned
	}
	return nil
}

// ReadRecoveryPoints reads the recovery points. known is false if the marks file is missing or corrupt, the directory is a copy,
// or Kafka has run on it since. Kafka's checkpoints and clean shutdown file then decide what is trusted.
func (d *Dir) ReadRecoveryPoints() (m RecoveryPoints, known bool, err error) {
	d.recoveryPointsMu.Lock()
	defer d.recoveryPointsMu.Unlock()
	d.marks = nil
	if err := d.loadMarksLocked(); err != nil {
		return RecoveryPoints{}, false, err
	}
	return maps.Clone(d.marks.points), d.marks.valid, nil
}

// WasLastUsedByBarnabas reports whether a directory that is not open has valid recovery points. It changes nothing.
func WasLastUsedByBarnabas(fsys vfs.FS, path string) bool {
	_, known, err := (&Dir{fs: fsys, path: path}).ReadRecoveryPoints()
	return err == nil && known
}

func (d *Dir) loadMarksLocked() error {
	if d.marks != nil {
		return nil
	}
	b, err := d.readText(MarksFile)
	if err != nil && !vfs.IsUnreadable(err) { // An unreadable file is like a corrupt one: the logs are then read in full.
		return err
	}
	m, damage := parseMarks(b)
	if damage != nil {
		d.marks = &marks{points: RecoveryPoints{}}
		return nil
	}
	now, err := d.fingerprint()
	if err != nil {
		return err
	}
	if m.valid = m.fingerprint.matches(now); m.valid {
		d.marks = m
		return nil
	}
	d.marks = &marks{points: RecoveryPoints{}}
	if !m.fingerprint.hasKafkaRunSince(now) {
		d.marks.copied = m.points
	}
	return nil
}

// copiedPoints returns the recovery points in the MarksFile of a copied directory, or nil.
func (d *Dir) copiedPoints() RecoveryPoints {
	d.recoveryPointsMu.Lock()
	defer d.recoveryPointsMu.Unlock()
	return maps.Clone(d.marks.copied)
}

// fingerprint returns that of the directory as it is now.
func (d *Dir) fingerprint() (fingerprint, error) {
	checkpoint, err := d.readText(RecoveryPointFile)
	if err != nil && !vfs.IsUnreadable(err) {
		return fingerprint{}, err
	}
	birth, err := d.fs.Birth(d.path)
	if err != nil {
		return fingerprint{}, wrap(err)
	}
	sum := crc32.Checksum(checkpoint, castagnoli)
	return fingerprint{[2]uint32{sum, sum}, birth}, nil
}

// WriteRecoveryPoints durably replaces the recovery points in MarksFile. If forKafka is set, it also writes Kafka's
// recovery-point-offset-checkpoint. That file matters only if Kafka takes over the directory, so callers request it
// at a clean shutdown and occasionally in between.
func (d *Dir) WriteRecoveryPoints(points RecoveryPoints, forKafka bool) error {
	d.recoveryPointsMu.Lock()
	defer d.recoveryPointsMu.Unlock()
	if err := d.loadMarksLocked(); err != nil {
		return err
	}
	next := *d.marks
	next.points = maps.Clone(points)
	var checkpoint Offsets
	if forKafka {
		checkpoint = Offsets{}
		for p, k := range points {
			checkpoint[p] = k.Offset
		}
	}
	if err := d.writeMarksLocked(next, checkpoint); err != nil || !forKafka {
		return err
	}
	return d.writeText(RecoveryPointFile, checkpoint.Format())
}

// writeMarksLocked replaces MarksFile. checkpoint, if not nil, is about to be written to RecoveryPointFile.
func (d *Dir) writeMarksLocked(next marks, checkpoint Offsets) (err error) {
	for _, file := range [...]string{HighWatermarkFile, CleanerFile} {
		if o := next.offsets(file); *o == nil {
			if *o, err = d.readCheckpointFile(file); errors.Is(err, ErrDamaged) {
				*o = Offsets{}
			} else if err != nil {
				return err
			}
		}
	}
	if next.fingerprint, err = d.fingerprint(); err != nil {
		return err
	}
	if checkpoint != nil {
		next.fingerprint.checksums[1] = crc32.Checksum(checkpoint.Format(), castagnoli)
	}
	err = d.WithReserve(func() (err error) {
		if next.owner, err = d.nextOwnerLocked(); err != nil {
			return err
		}
		return vfs.WriteFile(d.fs, filepath.Join(d.path, MarksFile), next.format())
	})
	if d.disowned.Load() {
		d.Disown() // The new file has a new modification time.
	}
	if err != nil {
		return fmt.Errorf("datadir: marks: %w", err)
	}
	next.valid, next.copied = true, nil
	d.marks = &next
	return nil
}

// markedOffsets returns what MarksFile holds in place of one of Kafka's checkpoints, or nil.
func (d *Dir) markedOffsets(file string) (Offsets, error) {
	if new(marks).offsets(file) == nil {
		return nil, nil
	}
	d.recoveryPointsMu.Lock()
	defer d.recoveryPointsMu.Unlock()
	if err := d.loadMarksLocked(); err != nil {
		return nil, err
	}
	return maps.Clone(*d.marks.offsets(file)), nil
}

// markOffsets stores one of Kafka's checkpoints in MarksFile, if that file is valid and has a place for it.
func (d *Dir) markOffsets(file string, o Offsets) error {
	if new(marks).offsets(file) == nil {
		return nil
	}
	d.recoveryPointsMu.Lock()
	defer d.recoveryPointsMu.Unlock()
	if err := d.loadMarksLocked(); err != nil || !d.marks.valid {
		return err
	}
	next, copied := *d.marks, Offsets{}
	maps.Copy(copied, o)
	*next.offsets(file) = copied
	return d.writeMarksLocked(next, nil)
}
