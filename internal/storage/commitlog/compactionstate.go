package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// compactionFile records what compaction removed from a log. Kafka ignores it.
const compactionFile = "barnabas-compaction"

// maxCompactionFile limits how many bytes of compactionFile are read. It is enough for a million segments.
const maxCompactionFile = 64 << 20

// compactionState is the content of compactionFile. It is immutable; a change replaces it
// while the removal lock is held.
type compactionState struct {
	// removedEnd is returned by [Log.RemovedEnd].
	removedEnd model.Offset
	segments   []segmentRecord
}

// segmentRecord describes a segment that the cleaner or a repair has verified or written. Offset gaps are normal in
// such a segment. Only this record can distinguish a normal gap from a lost segment or from a flipped bit in a base
// offset. The record applies only to a file of exactly the recorded size.
type segmentRecord struct {
	base model.Offset
	size int64
	// next is the base offset of the following segment.
	next model.Offset
	// offsetSum is the checksum of the base offsets of all batches.
	offsetSum uint32
}

func (c *compactionState) find(base model.Offset, size int64) (segmentRecord, bool) {
	for _, r := range slices.Backward(c.segments) {
		if r.base == base && r.size == size {
			return r, true
		}
	}
	return segmentRecord{}, false
}

func (c *compactionState) format() []byte {
	b := fmt.Appendf(nil, "0\n%d\n%d\n", c.removedEnd, len(c.segments))
	for _, r := range c.segments {
		b = fmt.Appendf(b, "%d %d %d %d\n", r.base, r.size, r.next, r.offsetSum)
	}
	return fmt.Appendf(b, "%d\n", crc32.Checksum(b, castagnoli))
}

// parseCompactionState parses compactionFile. It reports false if the file is damaged.
func parseCompactionState(b []byte) (*compactionState, bool) {
	in, c := bytes.NewReader(b), &compactionState{}
	var n int
	if _, err := fmt.Fscanf(in, "0\n%d\n%d\n", &c.removedEnd, &n); err != nil {
		return nil, false
	}
	for range n {
		var r segmentRecord
		if _, err := fmt.Fscanf(in, "%d %d %d %d\n", &r.base, &r.size, &r.next, &r.offsetSum); err != nil {
			return nil, false
		}
		c.segments = append(c.segments, r)
	}
	return c, bytes.Equal(c.format(), b)
}

// loadCompactionState reads compactionFile on first use. If the file is damaged, every tombstone below the cleaner
// checkpoint counts as removed. At worst that causes a lagging replica to be rebuilt.
func (l *Log) loadCompactionState() (*compactionState, error) {
	if c := l.compaction.Load(); c != nil {
		return c, nil
	}
	b, err := vfs.ReadFile(l.fs, filepath.Join(l.dir, compactionFile), maxCompactionFile)
	c := &compactionState{}
	if err == nil {
		var ok bool
		if c, ok = parseCompactionState(b); !ok {
			c = &compactionState{removedEnd: l.cleanedAtOpen}
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	l.compaction.CompareAndSwap(nil, c)
	return l.compaction.Load(), nil
}

// updateCompactionState changes the state durably. The caller holds removal.
func (l *Log) updateCompactionState(change func(*compactionState)) error {
	old, err := l.loadCompactionState()
	if err != nil {
		return err
	}
	c := &compactionState{old.removedEnd, slices.Clone(old.segments)}
	change(c)
	if c.removedEnd == old.removedEnd && slices.Equal(c.segments, old.segments) {
		return nil
	}
	if err := vfs.WriteFile(l.fs, filepath.Join(l.dir, compactionFile), c.format()); err != nil {
		return err
	}
	l.compaction.Store(c)
	return nil
}

// recordSegments adds segment records and raises the removed end. It runs before a swap, and keeps the records of
// the segments that are about to be replaced, because a crash may leave those segments in place. The caller holds
// l.removal.
func (l *Log) recordSegments(add []segmentRecord, removedEnd model.Offset) error {
	l.mu.Lock()
	sizes := make(map[model.Offset]int64, len(l.mu.segments))
	for _, s := range l.mu.segments {
		sizes[s.base] = s.size
	}
	l.mu.Unlock()
	return l.updateCompactionState(func(c *compactionState) {
		c.removedEnd = max(c.removedEnd, removedEnd)
		c.segments = slices.DeleteFunc(c.segments, func(r segmentRecord) bool {
			size, exists := sizes[r.base]
			return !exists || size != r.size
		})
		for _, r := range add {
			if old, _ := c.find(r.base, r.size); old != r {
				c.segments = append(c.segments, r)
			}
		}
	})
}

// dropSegmentRecords drops the records of the segments that a truncation to end will change.
// The caller holds removal.
func (l *Log) dropSegmentRecords(end model.Offset) error {
	return l.updateCompactionState(func(c *compactionState) {
		c.segments = slices.DeleteFunc(c.segments, func(r segmentRecord) bool { return r.next >= end })
	})
}

// RemovedEnd returns the offset below which the log may lack tombstones and transaction markers. Compaction removed
// them, either here or on the replica that this log was fetched from. The records that those tombstones deleted are
// gone as well. RemovedEnd returns 0 if no tombstone or marker was removed.
//
// The offset is raised durably before a removal becomes visible. A value that is read after [Log.Read] therefore
// covers everything that the returned view lacks.
func (l *Log) RemovedEnd() (model.Offset, error) {
	c, err := l.loadCompactionState()
	if err != nil {
		return 0, l.wrap("read compaction state", err)
	}
	return c.removedEnd, nil
}

// SetRemovedEnd durably sets what [Log.RemovedEnd] returns.
func (l *Log) SetRemovedEnd(end model.Offset) error {
	l.removal.Lock()
	defer l.removal.Unlock()
	if err := l.Err(); err != nil {
		return err
	}
	return l.wrap("write compaction state", l.updateCompactionState(func(c *compactionState) { c.removedEnd = end }))
}
