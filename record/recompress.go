package record

import (
	"bytes"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

// recompress compresses everything that the window yields and appends it to dst. A batch larger than the window is
// recompressed as a stream.
func (w *window) recompress(c Codec, level int, dst []byte, limit int) ([]byte, error) {
	if w.err != nil || w.ended {
		if w.err != nil {
			return nil, w.err
		}
		return Compress(c, level, dst, w.data)
	}
	out := &limitedBuffer{limit: limit}
	out.Write(dst)
	p, err := w.acquireSlot(codecSlots).openCompressor(c, level, out)
	if err != nil {
		return nil, err
	}
	for more := true; more; more = w.refill() {
		if _, err := p.Write(w.data); err != nil {
			return nil, err
		}
		w.data = w.data[:0]
	}
	if w.err != nil {
		return nil, w.err
	}
	if err := p.Close(); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// limitedBuffer is a buffer whose writes fail if they would exceed limit.
type limitedBuffer struct {
	bytes.Buffer
	limit int
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if b.Len()+len(p) > b.limit {
		return 0, fmt.Errorf("%w: a batch of more than %d bytes", ErrTooBig, b.limit)
	}
	return b.Buffer.Write(p)
}

// Close does nothing. It lets bounded serve as the writer for uncompressed output.
func (*limitedBuffer) Close() error { return nil }

// recompressWindow is the zstd window size for recompression. With the library's default of 8 MiB or more per level,
// every batch would allocate that much up front.
const recompressWindow = 1 << 20

// openCompressor returns a writer that compresses into out.
func (t *codecSlot) openCompressor(c Codec, level int, out *limitedBuffer) (io.WriteCloser, error) {
	switch c {
	case Gzip:
		z, err := newGzip(level)
		if err == nil {
			z.Reset(out)
		}
		return z, err
	case Snappy:
		return &snappyWriter{out: out}, nil
	case LZ4:
		z, err := newLZ4(lz4Level(level))
		if err == nil {
			z.Reset(out)
		}
		return z, err
	case Zstd:
		return t.openZstdCompressor(level, out)
	}
	return out, nil
}

func (t *codecSlot) openZstdCompressor(level int, out *limitedBuffer) (io.WriteCloser, error) {
	z := t.zstd[zstdSpeed(level)]
	if z == nil {
		var err error
		if z, err = zstd.NewWriter(nil, append(zstdOptions(level), zstd.WithWindowSize(recompressWindow))...); err != nil {
			return nil, fmt.Errorf("record: zstd: %w", err)
		}
		t.zstd[zstdSpeed(level)] = z
	}
	z.Reset(out)
	return z, nil
}

// snappyWriter writes snappy in Java's xerial framing.
type snappyWriter struct {
	out   *limitedBuffer
	block []byte
	begun bool
}

func (s *snappyWriter) Write(p []byte) (int, error) {
	s.block = s.block[:0]
	if !s.begun {
		s.block, s.begun = append(s.block, xerialHead...), true
	}
	s.block = appendSnappyBlocks(s.block, p)
	if _, err := s.out.Write(s.block); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (*snappyWriter) Close() error { return nil }

// xerialHead is the magic, the version and the least compatible version.
const xerialHead = xerialMagic + "\x00\x00\x00\x01\x00\x00\x00\x01"
