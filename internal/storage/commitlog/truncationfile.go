package commitlog

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// After a truncation below a stored recovery point, that recovery point would wrongly cover newly appended data.
// Each truncation therefore begins a new generation, and is recorded in truncationFile before it happens. Recovery
// points of earlier generations are valid only up to the truncation.

// truncation is one line of that file.
type truncation struct {
	generation int64
	// offset is the log end offset after the truncation, and segment is the base offset of the segment that
	// contains it.
	offset, segment model.Offset
	// restart is set if the log was emptied and restarted at offset. pending is set while the restart may be incomplete.
	// The next startup then completes it, because a partial restart would leave a log without its first segments.
	restart, pending bool
}

// maxTruncations limits the entries in the file. Beyond it the two oldest are merged, which can only make recovery
// read more.
const maxTruncations = 64

// addTruncation appends a truncation and drops the earlier ones that it supersedes.
func addTruncation(list []truncation, t truncation) []truncation {
	out := make([]truncation, 0, len(list)+1)
	for _, old := range list {
		if !t.restart && (old.restart || old.offset < t.offset || old.segment < t.segment) {
			out = append(out, old)
		}
	}
	out = append(out, t)
	if len(out) > maxTruncations {
		second := out[1]
		out = append(out[:1], out[2:]...)
		out[0].generation = second.generation
		out[0].offset = min(out[0].offset, second.offset)
		out[0].segment = min(out[0].segment, second.segment)
	}
	return out
}

// recordTruncation durably records a truncation that is about to happen.
func (l *Log) recordTruncation(t truncation) error {
	l.mu.Lock()
	t.generation = l.mu.generation + 1
	l.mu.Unlock()
	return l.storeTruncations(addTruncation(l.truncations, t))
}

// finishFullTruncation records that the last truncation, which emptied the log, is complete.
func (l *Log) finishFullTruncation() error {
	list := slices.Clone(l.truncations)
	list[len(list)-1].pending = false
	return l.storeTruncations(list)
}

func (l *Log) storeTruncations(list []truncation) error {
	b := fmt.Appendf(nil, "0\n%d\n", len(list))
	for _, t := range list {
		b = fmt.Appendf(b, "%d %d %d %t %t\n", t.generation, t.offset, t.segment, t.restart, t.pending)
	}
	if err := vfs.WriteFile(l.fs, filepath.Join(l.dir, truncationFile), b); err != nil {
		return err
	}
	l.truncations = list
	return nil
}

func parseTruncations(b []byte) ([]truncation, error) {
	in := bufio.NewReader(bytes.NewReader(b))
	var version, n int
	if _, err := fmt.Fscanf(in, "%d\n%d\n", &version, &n); err != nil || version != 0 || n < 0 || n > maxTruncations {
		return nil, fmt.Errorf("commitlog: %s: unsupported file version: %w", truncationFile, err)
	}
	list := make([]truncation, n)
	for i := range list {
		t := &list[i]
		if _, err := fmt.Fscanf(in, "%d %d %d %t %t\n", &t.generation, &t.offset, &t.segment, &t.restart, &t.pending); err != nil {
			return nil, fmt.Errorf("commitlog: %s: line %d: %w", truncationFile, i+2, err)
		}
	}
	return list, nil
}

// applyTruncations lowers the stored recovery point to account for later truncations, and continues their generations.
func (l *Log) applyTruncations() error {
	b, err := vfs.ReadFile(l.fs, filepath.Join(l.dir, truncationFile), 64<<10)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	list, err := parseTruncations(b)
	if err != nil {
		return err
	}
	generation := l.recoveryPoint.Generation
	clean := l.recoveryPoint.IsZero() && l.opts.Clean
	for _, t := range list {
		if t.generation <= generation {
			continue // The caller stored a later recovery point and will never pass an older one.
		}
		l.truncations = append(l.truncations, t)
		l.mu.generation = t.generation
		if clean {
			continue // The shutdown and its checkpoints came after every truncation.
		}
		l.recoveryPoint = l.recoveryPoint.afterTruncation(t)
		if l.storedStart = min(l.storedStart, t.offset); t.restart {
			l.storedStart = t.offset
		}
	}
	return nil
}

// pendingRestart returns a restart that has to be completed.
func (l *Log) pendingRestart() (truncation, bool) {
	if n := len(l.truncations); n > 0 && l.truncations[n-1].pending {
		return l.truncations[n-1], true
	}
	return truncation{}, false
}

// afterTruncation returns the recovery point that remains valid after a truncation.
func (m RecoveryPoint) afterTruncation(t truncation) RecoveryPoint {
	switch {
	case t.restart:
		// All data that the recovery point covered is gone.
		m = RecoveryPoint{Producers: true}
	case t.offset < m.Offset || t.segment < m.Segment:
		// Everything below the truncation was durable, but the number of remaining index entries is unknown. That
		// segment is active again, so recover all of it.
		m = RecoveryPoint{Offset: t.segment, Segment: t.segment, Producers: true}
	}
	m.Generation = t.generation
	return m
}
