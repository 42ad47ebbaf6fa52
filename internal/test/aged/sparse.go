package aged

import (
	"encoding/binary"
	"hash/crc32"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/record"
)

const (
	// holeBatchBytes makes a terabyte take 64 MiB, which is one page for each batch.
	holeBatchBytes = 64 << 20
	// holeFrom is the position from which such a batch has only zeros.
	holeFrom = 2 * record.HeaderSize
)

// The positions of fields in a batch.
const (
	crcAt, checksummedFrom          = 17, 21
	baseTimestampAt, maxTimestampAt = 27, 35
)

// holeBatch is a valid batch whose only record is zeros. A CRC is linear, so the checksum for another header follows from the
// effect of each bit of the header's own checksum. That saves reading the zeros again.
type holeBatch struct {
	batch  record.Batch
	ofZero uint32
	ofBit  [32]uint32
}

func newHoleBatch() (*holeBatch, error) {
	b, err := batchOf(record.BuilderOptions{}, record.Record{Value: make([]byte, holeBatchBytes)})
	if err != nil {
		return nil, err
	}
	table, body := crc32.MakeTable(crc32.Castagnoli), b[record.HeaderSize:]
	h := &holeBatch{batch: b, ofZero: crc32.Update(0, table, body)}
	for i := range h.ofBit {
		h.ofBit[i] = crc32.Update(1<<i, table, body) ^ h.ofZero
	}
	return h, nil
}

// at gives the batch a timestamp, and returns it.
func (h *holeBatch) at(t time.Time) record.Batch {
	binary.BigEndian.PutUint64(h.batch[baseTimestampAt:], uint64(t.UnixMilli()))
	binary.BigEndian.PutUint64(h.batch[maxTimestampAt:], uint64(t.UnixMilli()))
	header, sum := crc32.Checksum(h.batch[checksummedFrom:record.HeaderSize], crc32.MakeTable(crc32.Castagnoli)), h.ofZero
	for i, effect := range h.ofBit {
		sum ^= effect * (header >> i & 1)
	}
	binary.BigEndian.PutUint32(h.batch[crcAt:], sum)
	return h.batch
}

// sparseFS skips the syncs, and the zeros of a holeBatch.
type sparseFS struct{ vfs.FS }

func (sparseFS) SyncDir(string) error { return nil }

func (s sparseFS) Create(name string) (vfs.File, error) { return openSparse(name, s.FS.Create) }

func (s sparseFS) OpenWrite(name string) (vfs.File, error) { return openSparse(name, s.FS.OpenWrite) }

func openSparse(name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	return sparseFile{f, strings.HasSuffix(name, ".log")}, nil
}

type sparseFile struct {
	vfs.File
	isSegment bool
}

func (sparseFile) Sync() error { return nil }

func (sparseFile) WriteOut(int64, int64, bool) error { return nil }

func (f sparseFile) WriteAt(b []byte, off int64) (int, error) {
	if !f.isSegment || len(b) < holeBatchBytes {
		return f.File.WriteAt(b, off)
	}
	if n, err := f.File.WriteAt(b[:holeFrom], off); err != nil {
		return n, err
	}
	return len(b), f.Truncate(off + int64(len(b)))
}
