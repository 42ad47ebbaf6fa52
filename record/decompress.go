package record

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

// Errors returned by [Decompress].
var (
	// ErrCodec reports an unknown compression codec.
	ErrCodec = errors.New("record: unknown codec")
	// ErrTooBig reports that the records exceed the given limit.
	ErrTooBig = errors.New("record: decompressed records exceed the limit")
	// ErrCompressed reports corrupt compressed data.
	ErrCompressed = errors.New("record: corrupt compressed block")
)

// DefaultMaxDecompressed limits the decompressed size of one batch, in bytes. A larger batch could never have been
// sent uncompressed, because Kafka's request limit, socket.request.max.bytes, is 100 MiB. The remainder is slack
// for clients that fill requests by compressed size.
const DefaultMaxDecompressed = 128 << 20

const (
	// minBuffer is the initial buffer size if the decompressed size is unknown.
	minBuffer = 64 << 10
	// maxPooled is the largest buffer that goes back to the pool: one hostile
	// batch must not pin its decompressed size for the life of the process.
	maxPooled = 8 << 20
	// maxLargeBuffers is how many buffers larger than maxPooled may be in use at once; further callers wait. It limits the
	// cost of decompression bombs on many connections. Legitimate batches are far smaller, and [Check] needs such a
	// buffer only for a snappy block, which it has to decompress in one piece.
	maxLargeBuffers = 1
	// wideBuffer is the size of the large buffers that are reused. It is sixteen times the default maximum batch size.
	wideBuffer = 16 << 20
)

// Buffer holds the output of [Decompress]. Its memory is reused after Release.
type Buffer struct {
	b     []byte
	large bool // holds a slot of largeBufferSlots
}

// largeBufferSlots is a semaphore with maxLargeBuffers slots. A goroutine holds at most one, and takes it before any codec slot.
var largeBufferSlots = make(chan struct{}, maxLargeBuffers)

func newBuffer() *Buffer {
	if b, ok := pools.buffers.Get().(*Buffer); ok {
		return b
	}
	return new(Buffer)
}

// Bytes are the decompressed records. They must not be used after Release.
func (b *Buffer) Bytes() []byte { return b.b }

// Release returns the memory to the pool. It may be called only once. A nil Buffer is allowed.
func (b *Buffer) Release() {
	switch {
	case b == nil:
		return
	case b.large:
		if cap(b.b) <= wideBuffer {
			pools.wide.Put(&Buffer{b: b.b[:0]})
		}
		b.b, b.large = nil, false
		<-largeBufferSlots
		return
	}
	b.b = b.b[:0]
	pools.buffers.Put(b)
}

// grow makes space for at least one more byte, up to limit.
func (b *Buffer) grow(limit int) error {
	if len(b.b) >= limit {
		return ErrTooBig
	}
	size := min(max(2*cap(b.b), minBuffer), limit)
	if size <= cap(b.b) {
		return nil // A pooled buffer may be larger than the limit.
	}
	b.resize(size)
	return nil
}

// resize moves the contents of b to a buffer of at least the given size.
func (b *Buffer) resize(size int) {
	if size > maxPooled && !b.large {
		largeBufferSlots <- struct{}{}
		b.large = true
		if w, ok := pools.wide.Get().(*Buffer); ok && cap(w.b) >= size {
			b.b = append(w.b, b.b...)
			return
		}
		if size < wideBuffer {
			size = wideBuffer // Make it large enough for later users of the pool.
		}
	}
	grown := make([]byte, len(b.b), size)
	copy(grown, b.b)
	b.b = grown
}

// pools keeps decoders and buffers between batches, because creating a zstd decoder costs more than decoding most
// batches. It carries no state: every decoder is reset before use.
var pools struct {
	buffers, wide, zstd, slots sync.Pool
}

// inSynctestBubble reports whether the caller runs under testing/synctest. A zstd encoder or decoder created there must not
// be pooled, because using its channel outside the bubble crashes the program. Those created elsewhere work in any
// bubble, so only the creator has to check. Go has no API for this, but only a bubble's clock lacks the monotonic
// reading that Round strips.
func inSynctestBubble() bool {
	now := time.Now()
	return now == now.Round(0)
}

// Decompress decompresses a batch's payload to at most limit bytes (0 means [DefaultMaxDecompressed]). It grows its
// buffer as output arrives, so a decompression bomb costs no more than the limit.
//
// Snappy may use Java's xerial framing or be one raw block. LZ4 is read as in Kafka: one frame of independent
// blocks. The errors are ErrCodec, ErrTooBig and ErrCompressed.
func Decompress(c Codec, src []byte, limit int) (*Buffer, error) {
	if limit <= 0 {
		limit = DefaultMaxDecompressed
	}
	buf := newBuffer()
	if err := decompress(c, buf, src, limit); err != nil {
		buf.Release()
		return nil, err
	}
	return buf, nil
}

// decompress recovers from panics, as an exception to the project's rule. Otherwise a stored batch that makes a
// third-party decompressor panic would crash the broker at every startup.
func decompress(c Codec, buf *Buffer, src []byte, limit int) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %s: panic: %v", ErrCompressed, c, p)
		}
	}()
	switch c {
	case None:
		if len(src) > limit {
			return ErrTooBig
		}
		if cap(buf.b) < len(src) {
			buf.resize(len(src))
		}
		buf.b = append(buf.b, src...)
		return nil
	case Gzip, LZ4:
		return decompressStream(c, buf, src, limit)
	case Snappy:
		return decompressSnappy(buf, src, limit)
	case Zstd:
		return decompressZstd(buf, src, limit)
	}
	return fmt.Errorf("%w: %d", ErrCodec, c)
}

// decompressStream decompresses a payload with a streaming decoder.
func decompressStream(c Codec, buf *Buffer, src []byte, limit int) error {
	s, err := openStream(c, src)
	if err != nil {
		return err
	}
	reusable := false
	defer func() { s.release(reusable) }() // The stream is released after a panic too.
	err = drain(buf, s, limit)
	reusable = true
	return err
}

// drain reads r to its end into buf.
func drain(buf *Buffer, r io.Reader, limit int) error {
	for {
		if len(buf.b) >= limit {
			return probeEnd(r)
		}
		if len(buf.b) == cap(buf.b) {
			if err := buf.grow(limit); err != nil {
				return err
			}
		}
		n, err := r.Read(buf.b[len(buf.b):min(cap(buf.b), limit)])
		buf.b = buf.b[:len(buf.b)+n]
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// probeEnd distinguishes output that fills the limit exactly from output that exceeds it.
func probeEnd(r io.Reader) error {
	var one [1]byte
	for {
		n, err := r.Read(one[:])
		switch {
		case n > 0:
			return ErrTooBig
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		}
	}
}

// decompressZstd first tries to decompress in one call, using the declared or an estimated size. If that fails it uses the
// streaming decoder, which also gives a precise error.
func decompressZstd(buf *Buffer, src []byte, limit int) error {
	var h zstd.Header
	if h.Decode(src) == nil && h.HasFCS {
		// The declared size is untrusted. A block takes at least four bytes and yields at most zstdMaxBlock, so a
		// frame that declares more is invalid.
		if h.FrameContentSize/zstdMaxBlock > uint64(len(src)/4) {
			return fmt.Errorf("%w: zstd: %d bytes claim to hold %d", ErrCompressed, len(src), h.FrameContentSize)
		}
		if h.FrameContentSize > uint64(limit) {
			return fmt.Errorf("zstd: %w", ErrTooBig)
		}
	}
	space := max(minBuffer, 8*len(src), int(h.FrameContentSize))
	if decompressZstdAtOnce(buf, src, min(space, limit)) {
		return nil
	}
	if zstdWindow(src) <= zstdStreamWindow {
		return decompressZstdStream(buf, src, limit)
	}
	// The frame may refer back further than the streaming decoder's window, so retry with larger buffers first.
	for space < limit {
		if space *= 4; decompressZstdAtOnce(buf, src, min(space, limit)) {
			return nil
		}
	}
	return decompressZstdStream(buf, src, limit)
}

// decompressZstdAtOnce decompresses in one call and reports whether the records fit in space. If not, they are either
// corrupt or too large; the decoder reports some oversized blocks as corrupt.
func decompressZstdAtOnce(buf *Buffer, src []byte, space int) bool {
	z, _ := pools.zstd.Get().(*zstd.Decoder)
	keep := z != nil || !inSynctestBubble()
	if z == nil {
		var err error
		// The capacity given to DecodeAll is the only limit; the output is the
		// window, so a frame's declared window costs nothing.
		z, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true),
			zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(zstdMaxWindow))
		if err != nil {
			return false
		}
	}
	if keep {
		defer pools.zstd.Put(z)
	}
	if cap(buf.b) < space {
		buf.resize(space)
	}
	out, err := z.DecodeAll(src, buf.b[:0:space])
	if err == nil {
		buf.b = append(buf.b[:0], out...) // This moves nothing, but keeps the capacity for a larger batch.
	}
	return err == nil
}

func decompressZstdStream(buf *Buffer, src []byte, limit int) error {
	t, _ := pools.slots.Get().(*codecSlot)
	if t == nil {
		t = &codecSlot{zstdWindow: zstdStreamWindow}
	}
	s, err := t.openZstd(src)
	if err != nil {
		return err
	}
	buf.b = buf.b[:0]
	err = drain(buf, s, limit)
	s.release(true)
	pools.slots.Put(t)
	return err
}

// decompressSnappy decompresses each block directly into buf. A stream would hold a large block in memory twice.
func decompressSnappy(buf *Buffer, src []byte, limit int) error {
	for plain := !hasXerialHeader(src); ; {
		block, rest, err := cutSnappy(src, &plain)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		n, err := snappySize(block)
		if err != nil {
			return err
		}
		at := len(buf.b)
		if n > limit-at {
			return fmt.Errorf("snappy: %w", ErrTooBig)
		}
		for cap(buf.b)-at < n {
			if err := buf.grow(limit); err != nil {
				return err
			}
		}
		out, err := s2.Decode(buf.b[at:at+n:at+n], block)
		if err != nil {
			return fmt.Errorf("%w: snappy: %w", ErrCompressed, err)
		}
		buf.b = buf.b[:at+len(out)]
		src = rest
	}
}
