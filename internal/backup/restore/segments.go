package restore

import (
	"fmt"
	"math"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/backup"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// segmentBytes is the size at which a segment is closed. It is small, because the segment is built in memory. The cleaner
// merges the segments later.
const segmentBytes = 16 << 20

// segmentWriter writes the batches of a compacted partition at their offsets. It fills the gaps with empty batches: the node's
// recovery would take a gap for lost records, and a consumer could not pass one at the end of the log.
type segmentWriter struct {
	fsys vfs.FS
	dir  string
	// segment holds the offsets in [base, next). end is that of the log.
	segment         []byte
	base, next, end model.Offset
	epoch           model.Epoch
}

func (w *segmentWriter) write(batches []byte) error {
	for len(batches) > 0 {
		b, rest, err := record.Next(batches)
		if err == nil && (b.CRC() != b.ComputeCRC() || b.End() <= b.BaseOffset() || b.End() > w.end) {
			err = fmt.Errorf("invalid batch at offset %d", b.BaseOffset())
		}
		if err == nil && b.BaseOffset() < w.next {
			b, err = recordsFrom(b, w.next)
		}
		if err != nil {
			return fmt.Errorf("%w: %w", backup.ErrCorrupt, err)
		}
		if batches = rest; b == nil {
			continue
		}
		if err := w.fillUpTo(b.BaseOffset()); err != nil {
			return err
		}
		if err := w.add(b); err != nil {
			return err
		}
	}
	return nil
}

// recordsFrom returns a batch without the records below the log start offset, or nil if none is left.
func recordsFrom(b record.Batch, start model.Offset) (record.Batch, error) {
	rest := record.NewBuilder(record.BuilderOptions{
		BaseOffset: start, LeaderEpoch: b.LeaderEpoch(), Codec: b.Codec(), LogAppendTime: b.IsLogAppendTime(),
	})
	for r, err := range b.Records(0) {
		if err == nil && r.Offset >= start && r.Offset < b.End() {
			err = rest.AddAt(r)
		}
		if err != nil {
			return nil, err
		}
	}
	if rest.Count() == 0 {
		return nil, nil
	}
	_, b, err := rest.Build(nil)
	return b, err
}

func (w *segmentWriter) fillUpTo(offset model.Offset) error {
	for w.next < offset {
		if err := w.add(backup.EmptyBatch(w.next, int32(min(offset-w.next, math.MaxInt32)))); err != nil {
			return err
		}
	}
	return nil
}

func (w *segmentWriter) add(b record.Batch) error {
	if len(w.segment) >= segmentBytes || b.End()-w.base > math.MaxInt32 { // The indexes have 32-bit offsets.
		if err := w.flush(); err != nil {
			return err
		}
	}
	// The leader epochs stay, because committed offsets name them. An empty batch continues the epoch before it.
	w.epoch = max(w.epoch, b.LeaderEpoch())
	b.SetLeaderEpoch(w.epoch)
	w.segment, w.next = append(w.segment, b...), b.End()
	return nil
}

func (w *segmentWriter) flush() error {
	err := vfs.WriteFile(w.fsys, filepath.Join(w.dir, commitlog.FileName(w.base, ".log")), w.segment)
	w.segment, w.base = w.segment[:0], w.next
	return err
}

func (w *segmentWriter) finish() error {
	if err := w.fillUpTo(w.end); err != nil {
		return err
	}
	return w.flush()
}
