package commitlog

import (
	"io"
	"sync"

	"github.com/barnabas-log/barnabas/record"
)

// scanBlock is the read size of a scanner, roughly the distance between two index entries.
const scanBlock = 8192

var scanBuffers = sync.Pool{New: func() any { b := make([]byte, scanBlock); return &b }}

// scanner walks the batch headers of a file in [pos, end) without reading the
// records of batches that are larger than a block.
type scanner struct {
	source   io.ReaderAt
	pos, end int64 // pos is the position of the current batch, and end is the end of the range to scan.
	header   record.Batch
	size     int64 // The size of the current batch.
	err      error

	buf         *[]byte
	bufPosition int64 // The file position of buf.
	filled      int
}

func newScanner(r io.ReaderAt, pos, end int64) scanner {
	return scanner{source: r, pos: pos, end: end, buf: scanBuffers.Get().(*[]byte), bufPosition: -1}
}

func (s *scanner) close() {
	scanBuffers.Put(s.buf)
	s.buf = nil
}

// next goes to the next batch. It returns false at the end and on an error;
// bytes that are not a whole batch are an error.
func (s *scanner) next() bool {
	s.pos += s.size
	s.size = 0
	if s.err != nil || s.pos >= s.end {
		return false
	}
	head := min(record.HeaderSize, s.end-s.pos)
	if s.bufPosition < 0 || s.pos < s.bufPosition || s.pos+head > s.bufPosition+int64(s.filled) {
		if s.err = s.fill(int(head)); s.err != nil {
			return false
		}
	}
	s.header = record.Batch((*s.buf)[s.pos-s.bufPosition:][:head])
	if record.IsOld(s.header) {
		return s.readLegacy()
	}
	if head < record.HeaderSize {
		s.err = record.ErrShort
		return false
	}
	n, err := record.Size(s.header)
	if err == nil && int64(n) > s.end-s.pos {
		err = record.ErrShort
	}
	if err != nil {
		s.err = err
		return false
	}
	s.size = int64(n)
	return true
}

// readLegacy reads a whole legacy message to derive its batch header.
func (s *scanner) readLegacy() bool {
	n := record.OldSize(s.header)
	if int64(n) > s.end-s.pos {
		s.err = record.ErrShort
		return false
	}
	b := make([]byte, n)
	if got, err := s.source.ReadAt(b, s.pos); got < n {
		s.err = noEOF(err)
		return false
	}
	if s.header, s.err = record.Upgrade(b); s.err != nil {
		return false
	}
	s.header, s.size = s.header[:record.HeaderSize], int64(n)
	return true
}

func (s *scanner) fill(head int) error {
	n, err := s.source.ReadAt((*s.buf)[:min(scanBlock, s.end-s.pos)], s.pos)
	s.bufPosition, s.filled = s.pos, n
	if n < head {
		return noEOF(err)
	}
	return nil
}
