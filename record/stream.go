package record

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

// stream is a pooled streaming decompressor. release returns it to its pool. If sound is false, the decoder has
// panicked and is not reused.
type stream interface {
	io.Reader
	release(reusable bool)
}

// streams pools the streaming decompressors; see [pools].
var streams struct{ gzip, lz4, snappy sync.Pool }

// openStream handles all codecs except zstd, whose decoder belongs to a codec slot.
func openStream(c Codec, src []byte) (stream, error) {
	switch c {
	case Gzip:
		return openGzip(src)
	case Snappy:
		return openSnappy(src)
	case LZ4:
		return openLZ4(src)
	}
	return nil, fmt.Errorf("%w: %d", ErrCodec, c)
}

// source is an io.Reader over bytes.
type source struct {
	head []byte // Bytes that are read before b.
	b    []byte
}

func (s *source) Read(p []byte) (int, error) {
	if len(s.head) > 0 {
		n := copy(p, s.head)
		s.head = s.head[n:]
		return n, nil
	}
	if len(s.b) == 0 {
		return 0, io.EOF
	}
	n := copy(p, s.b)
	s.b = s.b[n:]
	return n, nil
}

// gzipStream reads all gzip members. Like Java, it ignores trailing bytes that do not start a member.
type gzipStream struct {
	src bytes.Reader // The decoder has a fast path for this type, and otherwise makes an indirect call for each byte.
	z   gzip.Reader
}

func openGzip(src []byte) (stream, error) {
	s, _ := streams.gzip.Get().(*gzipStream)
	if s == nil {
		s = new(gzipStream)
	}
	s.src.Reset(src)
	if err := s.z.Reset(&s.src); err != nil {
		return nil, fmt.Errorf("%w: gzip: %w", ErrCompressed, err)
	}
	s.z.Multistream(false)
	return s, nil
}

func (s *gzipStream) Read(p []byte) (int, error) {
	for {
		n, err := s.z.Read(p)
		switch {
		case err == nil:
			return n, nil
		case err != io.EOF:
			return n, fmt.Errorf("%w: gzip: %w", ErrCompressed, err)
		case n > 0:
			return n, nil // The next Read sees io.EOF again.
		case s.src.Len() == 0 || s.z.Reset(&s.src) != nil:
			s.src.Reset(nil)
			return 0, io.EOF
		}
		s.z.Multistream(false)
	}
}

func (s *gzipStream) release(reusable bool) {
	s.src.Reset(nil)
	if reusable {
		streams.gzip.Put(s)
	}
}

// zstdMaxWindow is what zstd-jni, and so every Java consumer, accepts by
// default (ZSTD_WINDOWLOG_LIMIT_DEFAULT, 2^27).
const zstdMaxWindow = 128 << 20

// zstdStreamWindow is the largest window for streaming decompression, for which the library allocates the whole
// window up front. Levels up to 19 use at most 8 MiB, which RFC 8878 (3.1.1.1.2) recommends that every decoder
// support. A frame that declares more is read as if it declared this much; see capZstdWindow.
const zstdStreamWindow = 8 << 20

// zstdMaxBlock is the most that one block holds (RFC 8878, 3.1.1.2.4).
const zstdMaxBlock = 128 << 10

// zstdDefaultWindow is the window of zstd's default level, and of most content.
const zstdDefaultWindow = 2 << 20

// zstdWindow returns the window size that the first frame declares, which for a single-segment frame is the content
// size. Later frames must not declare more than the codec slot chosen for the first one allows.
func zstdWindow(src []byte) uint64 {
	var h zstd.Header
	switch {
	case h.Decode(src) != nil:
		return 0
	case h.SingleSegment:
		return h.FrameContentSize
	}
	return h.WindowSize
}

// capZstdWindow splits a frame into a replacement header and the rest, so that it declares a window of at most
// zstdStreamWindow. Producers with levels above 19 declare up to 128 MiB even for the smallest batch. Their data
// still decodes unless it really refers back further than zstdStreamWindow, in which case the decoder fails.
func capZstdWindow(src []byte) (head [6]byte, headSize int, rest []byte) {
	const (
		single     = 1 << 5 // The content is the window, and its size follows.
		descriptor = 13 << 3
	)
	var h zstd.Header
	if h.Decode(src) != nil || h.Skippable || len(src) < len(head) {
		return head, 0, src
	}
	copy(head[:], src)
	switch {
	case h.SingleSegment && h.FrameContentSize > zstdStreamWindow:
		head[4], head[5] = head[4]&^single, descriptor
		return head, len(head), src[5:]
	case !h.SingleSegment && h.WindowSize > zstdStreamWindow:
		head[5] = descriptor
		return head, len(head), src[6:]
	}
	return head, 0, src
}

type zstdStream struct {
	slot *codecSlot
	head [6]byte
	src  source
	z    *zstd.Decoder
	keep bool // Whether the codec slot may reuse it for the next batch; see inSynctestBubble.
}

func (t *codecSlot) openZstd(src []byte) (stream, error) {
	s := t.zstdDecoder
	if s == nil {
		z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
			zstd.WithDecoderMaxWindow(uint64(t.zstdWindow)))
		if err != nil {
			return nil, fmt.Errorf("%w: zstd: %w", ErrCompressed, err)
		}
		s = &zstdStream{slot: t, z: z, keep: !inSynctestBubble()}
	}
	t.zstdDecoder = nil
	var n int
	s.head, n, s.src.b = capZstdWindow(src)
	s.src.head = s.head[:n]
	if err := s.z.Reset(&s.src); err != nil {
		return nil, fmt.Errorf("%w: zstd: %w", ErrCompressed, err)
	}
	return s, nil
}

func (s *zstdStream) Read(p []byte) (int, error) {
	n, err := s.z.Read(p)
	if err != nil && err != io.EOF {
		err = fmt.Errorf("%w: zstd: %w", ErrCompressed, err)
	}
	return n, err
}

func (s *zstdStream) release(reusable bool) {
	s.src.b = nil
	if reusable && s.keep && s.z.Reset(nil) == nil {
		s.slot.zstdDecoder = s
	}
}

// xerialMagic begins Java's snappy framing; two int32 follow: version and
// least compatible version.
const (
	xerialMagic      = "\x82SNAPPY\x00"
	xerialHeaderSize = 16
	xerialBlock      = 32 << 10
)

// snappyStream reads blocks in Java's framing, or one plain block.
type snappyStream struct {
	src   []byte // The input after the current block.
	plain bool
	block *Buffer // Holds a block that did not fit the caller's buffer.
	rest  []byte  // The unread part of block.
}

func openSnappy(src []byte) (stream, error) {
	s, _ := streams.snappy.Get().(*snappyStream)
	if s == nil {
		s = new(snappyStream)
	}
	*s = snappyStream{src: src, plain: !hasXerialHeader(src), block: newBuffer()}
	largest, err := s.largest()
	if err != nil {
		return nil, err
	}
	if largest > DefaultMaxDecompressed {
		return nil, fmt.Errorf("snappy: %w: a block of %d bytes", ErrTooBig, largest)
	}
	// Wait for the memory for large blocks here, before taking a codec slot.
	if largest > maxPooled {
		s.block.resize(largest)
	}
	return s, nil
}

func hasXerialHeader(src []byte) bool {
	return len(src) >= xerialHeaderSize && string(src[:len(xerialMagic)]) == xerialMagic
}

// next returns the next block and its decompressed size.
func (s *snappyStream) next() (block []byte, size int, err error) {
	block, s.src, err = cutSnappy(s.src, &s.plain)
	if err != nil {
		return nil, 0, err
	}
	size, err = snappySize(block)
	return block, size, err
}

// cutSnappy splits the first block off src. A raw block takes up all of src.
func cutSnappy(src []byte, plain *bool) (block, rest []byte, err error) {
	if *plain {
		*plain = false
		return src, nil, nil
	}
	for hasXerialHeader(src) { // Java's stream reader accepts a header between blocks, too.
		src = src[xerialHeaderSize:]
	}
	if len(src) < 4 {
		return nil, nil, io.EOF // Java takes a tail too short for a length as the end.
	}
	n := int64(binary.BigEndian.Uint32(src))
	if src = src[4:]; n > int64(len(src)) {
		return nil, nil, fmt.Errorf("%w: snappy: block of %d bytes, %d left", ErrCompressed, n, len(src))
	}
	return src[:n], src[n:], nil
}

// snappySize returns the decompressed size that a block declares. The value is untrusted: six bytes can declare 4
// GiB. No block expands more than about 21 times (a 3-byte copy yields 64 bytes), so much larger sizes are
// rejected.
func snappySize(block []byte) (int, error) {
	n, err := s2.DecodedLen(block)
	if err != nil {
		return 0, fmt.Errorf("%w: snappy: %w", ErrCompressed, err)
	}
	if n > 24*len(block)+64 {
		return 0, fmt.Errorf("%w: snappy: %d bytes claim to hold %d", ErrCompressed, len(block), n)
	}
	return n, nil
}

// largest returns the largest decompressed block size. It stops at a corrupt block, which Read reports later.
func (s *snappyStream) largest() (int, error) {
	src, plain, most := s.src, s.plain, 0
	for {
		block, rest, err := cutSnappy(src, &plain)
		if err != nil {
			return most, nil
		}
		n, err := snappySize(block)
		if err != nil {
			return most, nil
		}
		most, src = max(most, n), rest
	}
}

func (s *snappyStream) Read(p []byte) (int, error) {
	for len(s.rest) == 0 {
		block, size, err := s.next()
		if err != nil {
			return 0, err
		}
		if size <= len(p) {
			out, err := s2.Decode(p[:size:size], block)
			if err != nil {
				return 0, fmt.Errorf("%w: snappy: %w", ErrCompressed, err)
			}
			if len(out) > 0 {
				return len(out), nil
			}
			continue
		}
		if cap(s.block.b) < size {
			s.block.resize(size)
		}
		if s.rest, err = s2.Decode(s.block.b[:size:size], block); err != nil {
			return 0, fmt.Errorf("%w: snappy: %w", ErrCompressed, err)
		}
	}
	n := copy(p, s.rest)
	s.rest = s.rest[n:]
	return n, nil
}

func (s *snappyStream) release(bool) {
	s.block.Release()
	*s = snappyStream{}
	streams.snappy.Put(s)
}
