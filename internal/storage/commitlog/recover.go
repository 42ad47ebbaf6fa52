package commitlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// checkBlock is the read size of recovery.
const checkBlock = 1 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// crcFrom is the position in a batch at which the checksummed part begins.
const crcFrom = 21

// batchChecker iterates over the batches of a file like a scanner, but also verifies their checksums. Its memory use
// does not depend on their length fields.
type batchChecker struct {
	file     vfs.File
	pos, end int64
	next     model.Offset // The lowest offset allowed for the next batch.
	base     model.Offset // The segment's base offset.
	header   record.Batch
	buf      []byte
	at       int64
	filled   int
}

// step verifies the batch at pos and advances past it. bad reports why the data is not a valid batch, and err
// reports an I/O error.
func (c *batchChecker) step() (size int64, bad, err error) {
	head, err := c.bytes(c.pos, int(min(record.HeaderSize, c.end-c.pos)))
	if err != nil {
		return 0, nil, err
	}
	if record.IsOld(head) {
		return c.stepLegacy(int64(record.OldSize(head)))
	}
	if len(head) < record.HeaderSize {
		return 0, record.ErrShort, nil
	}
	c.header = append(c.header[:0], head...)
	n, bad := record.Size(c.header)
	if bad != nil {
		return 0, bad, nil
	}
	size = int64(n)
	if size > c.end-c.pos {
		return 0, record.ErrShort, nil
	}
	if bad := c.checkOffsets(); bad != nil {
		return 0, bad, nil
	}
	crc, err := c.crc(castagnoli, c.pos+crcFrom, c.pos+size)
	if err != nil {
		return 0, nil, err
	}
	if crc != c.header.CRC() {
		return 0, fmt.Errorf("%w: checksum %08x, stored %08x", record.ErrCorrupt, crc, c.header.CRC()), nil
	}
	c.pos += size
	c.next = c.header.End()
	return size, nil, nil
}

// legacyCRCFrom is the position in a legacy message at which the checksummed part begins. The checksum immediately
// precedes it.
const legacyCRCFrom = 16

// stepLegacy is step for a legacy message. It verifies the checksum before it trusts the length.
func (c *batchChecker) stepLegacy(size int64) (_ int64, bad, err error) {
	if size > c.end-c.pos {
		return 0, record.ErrShort, nil
	}
	head, err := c.bytes(c.pos, legacyCRCFrom)
	if err != nil {
		return 0, nil, err
	}
	stored := binary.BigEndian.Uint32(head[legacyCRCFrom-4:])
	crc, err := c.crc(crc32.IEEETable, c.pos+legacyCRCFrom, c.pos+size)
	if err != nil {
		return 0, nil, err
	}
	if crc != stored {
		return 0, fmt.Errorf("%w: checksum %08x, stored %08x", record.ErrCorrupt, crc, stored), nil
	}
	entry := make([]byte, size)
	if n, err := c.file.ReadAt(entry, c.pos); n < len(entry) {
		return 0, nil, noEOF(err)
	}
	b, bad := record.Upgrade(entry)
	if bad != nil {
		return 0, bad, nil
	}
	c.header = append(c.header[:0], b[:record.HeaderSize]...)
	if bad := c.checkOffsets(); bad != nil {
		return 0, bad, nil
	}
	c.pos += size
	c.next = c.header.End()
	return size, nil, nil
}

func (c *batchChecker) checkOffsets() error {
	b := c.header
	if b.BaseOffset() < c.next || b.LastOffsetDelta() < 0 || b.LastOffset() < b.BaseOffset() ||
		b.LastOffset()-c.base > maxRelative {
		return fmt.Errorf("%w: offsets %d+%d after %d", errInvalidHeader, b.BaseOffset(), b.LastOffsetDelta(), c.next)
	}
	return nil
}

// bytes returns [pos, pos+n) of the file, n no larger than a block.
func (c *batchChecker) bytes(pos int64, n int) ([]byte, error) {
	if pos < c.at || pos+int64(n) > c.at+int64(c.filled) {
		want := min(int64(len(c.buf)), c.end-pos)
		got, err := c.file.ReadAt(c.buf[:want], pos)
		if got < n {
			return nil, noEOF(err)
		}
		c.at, c.filled = pos, got
	}
	return c.buf[pos-c.at:][:n], nil
}

func (c *batchChecker) crc(table *crc32.Table, from, to int64) (uint32, error) {
	crc := uint32(0)
	for from < to {
		n := min(to-from, int64(len(c.buf)))
		if have := c.at + int64(c.filled) - from; from >= c.at && have > 0 {
			n = min(n, have)
		}
		b, err := c.bytes(from, int(n))
		if err != nil {
			return 0, err
		}
		crc = crc32.Update(crc, table, b)
		from += n
	}
	return crc, nil
}

// recoverSegment verifies a segment from position from on; the recovery point covers the bytes before that. It
// durably truncates the file at the first invalid batch and rebuilds the indexes of the verified part. It returns
// the segment's end offset.
func (l *Log) recoverSegment(s *segment, from int64) (end model.Offset, cut bool, err error) {
	if s.size == 0 {
		s.setEmpty()
		return s.base, false, l.recoverTxns(s, s.base)
	}
	h, err := l.openFile(s)
	if err != nil {
		return 0, false, err
	}
	defer h.release()
	size := s.size
	c := &batchChecker{file: h, pos: from, end: size, base: s.base, next: s.base}
	c.buf = make([]byte, min(checkBlock, max(size-from, record.HeaderSize)))
	s.setEmpty()
	if from > 0 {
		l.adoptRecoveryPoint(s)
		s.size, s.synced = from, from
		c.next = l.recoveryPoint.Offset
		if err := s.times.loadFloor(l.fs); err != nil {
			return 0, false, err
		}
	}
	for c.pos < size {
		pos := c.pos
		n, bad, err := c.step()
		if err != nil {
			return 0, false, err
		}
		if bad != nil {
			break
		}
		s.indexHeader(c.header, pos, n, l.opts.IndexInterval)
		l.foundEpoch(c.header.LeaderEpoch(), c.header.BaseOffset())
	}
	if c.pos < size {
		cut = true
		if err := l.truncateFile(h, c.pos); err != nil {
			return 0, false, err
		}
	}
	if err := l.recoverTxns(s, min(c.next, l.trustedEnd)); err != nil {
		return 0, false, err
	}
	s.indexMaxTime() // As in Kafka. A sealed segment needs this entry, and it is harmless for the active one.
	err = l.flushIndexes(s)
	s.closeLocked() // The log is not shared yet, so no lock is needed.
	return c.next, cut, err
}

// foundEpoch collects the leader epochs of recovered batches until the log end offset is known.
//
// The checksum does not cover the leader epoch. An epoch that the controller has not assigned yet is therefore
// treated as corrupt: it is skipped, and left for the scrubber to repair. There are two exceptions, in which the
// metadata is assumed to be outdated instead: the next batch has the same epoch, or the log is a copy.
func (l *Log) foundEpoch(e model.Epoch, start model.Offset) {
	previous := l.previous
	l.previous = EpochStart{e, start}
	if next := l.opts.NextEpoch; next > 0 && e >= next && !l.opts.WrittenByKafka {
		if previous.Epoch != e {
			return
		}
		start = previous.Start
	}
	if n := len(l.recoveredEpochs); e >= 0 && (n == 0 || e > l.recoveredEpochs[n-1].Epoch) {
		l.recoveredEpochs = append(l.recoveredEpochs, EpochStart{e, start})
	}
}

func (l *Log) truncateFile(h *handle, size int64) error {
	if err := h.Truncate(size); err != nil {
		return err
	}
	return l.syncGuard.Do(h.Sync)
}

// rebuildIndexes rebuilds both indexes of a trusted segment from its batch headers.
func (l *Log) rebuildIndexes(s *segment) error {
	h, err := l.openFile(s)
	if err != nil {
		return err
	}
	defer h.release()
	size := s.size
	sc := newScanner(h, 0, size)
	defer sc.close()
	s.setEmpty()
	for sc.next() {
		s.indexHeader(sc.header, sc.pos, sc.size, l.opts.IndexInterval)
	}
	if err := unlessMalformed(sc.err); err != nil {
		return err
	}
	s.size, s.synced = size, size
	s.indexMaxTime()
	l.event(Event{Kind: EventIndexRebuilt, Segment: s.base})
	return l.flushIndexes(s)
}

// removeFiles removes a segment's .log file and indexes.
func (l *Log) removeFiles(base model.Offset) error {
	for _, suffix := range segmentSuffixes {
		err := l.fs.Remove(l.path(base, suffix))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
