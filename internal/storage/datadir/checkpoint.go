package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// maxTextFile limits the size of a text file. It allows for a million partitions with names of maximum length.
const maxTextFile = 512 << 20

// ErrDamaged reports a file that cannot be parsed, after disk corruption or a manual edit.
var ErrDamaged = errors.New("damaged")

// Offsets is the content of one of Kafka's checkpoint files: one offset for
// each log.
type Offsets map[model.Partition]model.Offset

// ParseOffsets parses a checkpoint: "0", the count, then lines of topic, partition and offset. An empty file, which
// Kafka creates at its first startup, yields an empty map.
func ParseOffsets(b []byte) (Offsets, error) {
	if len(b) == 0 {
		return Offsets{}, nil
	}
	lines := strings.Split(strings.TrimSuffix(string(b), "\n"), "\n")
	if len(lines) < 2 || lines[0] != "0" {
		return nil, errors.New("datadir: checkpoint: unknown version")
	}
	n, err := strconv.Atoi(lines[1])
	if err != nil || n != len(lines)-2 {
		return nil, fmt.Errorf("datadir: checkpoint: %q entries in %d lines", lines[1], len(lines)-2)
	}
	offsets := make(Offsets, n)
	for _, line := range lines[2:] {
		f := strings.Split(line, " ")
		if len(f) != 3 {
			return nil, fmt.Errorf("datadir: checkpoint: line %q", line)
		}
		index, err1 := strconv.ParseInt(f[1], 10, 32)
		offset, err2 := strconv.ParseInt(f[2], 10, 64)
		if err := errors.Join(err1, err2); err != nil {
			return nil, fmt.Errorf("datadir: checkpoint: line %q", line)
		}
		offsets[model.Partition{Topic: f[0], Index: int32(index)}] = model.Offset(offset)
	}
	return offsets, nil
}

// Format is the inverse of ParseOffsets. It sorts the lines by partition.
func (o Offsets) Format() []byte {
	b := fmt.Appendf(nil, "0\n%d\n", len(o))
	for _, p := range sortedPartitions(o) {
		b = fmt.Appendf(b, "%s %d %d\n", p.Topic, p.Index, o[p])
	}
	return b
}

func sortedPartitions[V any](m map[model.Partition]V) []model.Partition {
	return slices.SortedFunc(maps.Keys(m), func(a, b model.Partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
	})
}

// Checkpoint reads one of the checkpoint files, or its checksummed copy in MarksFile. A missing file is treated as
// empty, and a malformed one yields ErrDamaged.
func (d *Dir) Checkpoint(file string) (Offsets, error) {
	if o, err := d.markedOffsets(file); o != nil || err != nil {
		return o, err
	}
	return d.readCheckpointFile(file)
}

func (d *Dir) readCheckpointFile(file string) (Offsets, error) {
	b, err := d.readText(file)
	var offsets Offsets
	if err == nil {
		offsets, err = ParseOffsets(b)
	} else if !vfs.IsUnreadable(err) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("datadir: %s: %w: %w", filepath.Join(d.path, file), ErrDamaged, err)
	}
	return offsets, nil
}

// WriteCheckpoint durably replaces one of the checkpoint files, and its copy in MarksFile.
func (d *Dir) WriteCheckpoint(file string, o Offsets) error {
	if err := d.markOffsets(file, o); err != nil {
		return err
	}
	return d.writeText(file, o.Format())
}

// writeText durably replaces a file, even if the disk is full.
func (d *Dir) writeText(file string, b []byte) error {
	return d.WithReserve(func() error { return vfs.WriteFile(d.fs, filepath.Join(d.path, file), b) })
}

// readText returns the content of a file, nil if it is missing.
func (d *Dir) readText(file string) ([]byte, error) {
	b, err := vfs.ReadFile(d.fs, filepath.Join(d.path, file), maxTextFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, wrap(err)
	}
	return b, nil
}
