package commitlog

import (
	"cmp"
	"slices"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// maxUnverifiedBatchBytes is the largest batch length that is trusted before the checksum is verified.
const maxUnverifiedBatchBytes = 8 << 20

// cleanReadSize is the read size, unless a batch is larger. It is small because other work may have to wait for a read
// to finish.
const cleanReadSize = 64 << 10

// cleanReader reads and verifies the batches of a segment in order. Compaction gives rewritten batches a new
// checksum, which must not hide existing corruption.
type cleanReader struct {
	buf []byte // The read buffer. A batch that does not fit is read into big.
	big []byte

	file        *handle
	base, next  model.Offset // base is the segment's base offset, and next is the lowest offset allowed for the next batch.
	pos, end    int64        // pos is the position of the next batch, and end is the end of the segment.
	bufPosition int64        // The file position of buf.
	filled      int
	// unpaced is how many bytes were read from the file since the last call of throttle.
	unpaced int
	// legacy is set if the last batch was converted from a legacy message format.
	legacy bool
}

// open positions the reader in a segment. Reading stops at position size.
func (r *cleanReader) open(h *handle, base model.Offset, pos, size int64) {
	r.file, r.base, r.next, r.pos, r.end = h, base, base, pos, size
	r.bufPosition, r.filled, r.big = pos, 0, nil
}

// more reports whether there is another batch.
func (r *cleanReader) more() bool { return r.pos < r.end }

// read returns the next batch, which is valid until the next call. Malformed data yields a *Damage; other errors
// are I/O errors.
func (r *cleanReader) read() (record.Batch, error) {
	head, err := r.bytes(int(min(record.HeaderSize, r.end-r.pos)))
	if err != nil {
		return nil, err
	}
	size, err := batchSize(head, r.end-r.pos)
	if err != nil {
		return nil, r.damage(err)
	}
	var b record.Batch
	if b, err = r.bytes(int(size)); err != nil {
		return nil, err
	}
	if r.legacy = record.IsOld(b); r.legacy {
		if b, err = record.Upgrade(b); err != nil {
			return nil, r.damage(err)
		}
	}
	if err := cmp.Or(checkOffsets(b, r.base, r.next), compareCRC(b.ComputeCRC(), b.CRC())); err != nil {
		return nil, r.damage(err)
	}
	r.pos += size
	r.next = b.End()
	return b, nil
}

func (r *cleanReader) damage(err error) error {
	return &Damage{FileName(r.base, logSuffix), r.pos, err}
}

// bytes returns n bytes at pos.
func (r *cleanReader) bytes(n int) ([]byte, error) {
	if n > len(r.buf) {
		return r.readBig(n)
	}
	if r.pos+int64(n) > r.bufPosition+int64(r.filled) {
		r.filled = copy(r.buf, r.rest())
		r.bufPosition = r.pos
		to := min(int64(max(n, r.filled+cleanReadSize)), int64(len(r.buf)), r.end-r.bufPosition)
		got, err := r.readAt(r.buf[r.filled:to], r.bufPosition+int64(r.filled))
		if r.filled += got; r.filled < n {
			return nil, noEOF(err)
		}
	}
	return r.rest()[:n:n], nil
}

// rest returns the buffered bytes from pos on.
func (r *cleanReader) rest() []byte {
	return r.buf[min(r.pos-r.bufPosition, int64(r.filled)):r.filled]
}

func (r *cleanReader) readAt(b []byte, off int64) (int, error) {
	n, err := r.file.ReadAt(b, off)
	r.unpaced += n
	return n, err
}

func (r *cleanReader) readBig(size int) ([]byte, error) {
	if size > maxUnverifiedBatchBytes {
		// Verify the checksum first, so that a corrupt length cannot cause a huge allocation.
		c := batchChecker{file: r.file, end: r.end, base: r.base, buf: make([]byte, checkBlock)}
		if err := c.verify(r.pos); err != nil {
			return nil, err
		}
	}
	r.big = slices.Grow(r.big[:0], size)
	n := copy(r.big[:size], r.rest())
	got, err := r.readAt(r.big[n:size], r.pos+int64(n))
	if n+got < size {
		return nil, noEOF(err)
	}
	return r.big[:size:size], nil
}
