package conn

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"strings"
	"unsafe"

	"github.com/barnabas-log/barnabas/wire"
)

const (
	// initialFrameAlloc limits the allocation for a frame before its bytes arrive, unless the broker has sent larger
	// frames.
	initialFrameAlloc = 1 << 20
	// minRecycledFrame is the smallest response whose memory is recycled with Options.Reuse.
	minRecycledFrame = 4 << 10
	// maxBufferWasteRatio is the largest ratio of a recycled buffer's size to the frame's.
	maxBufferWasteRatio = 1000
)

// WithMemory makes [Conn.Send] read the response into the caller's memory. f is called with the size of the
// response and must return quickly. The response's strings and records point into the returned slice. If the slice
// is too short, the connection allocates as usual.
func WithMemory(ctx context.Context, f func(size int) []byte) context.Context {
	return context.WithValue(ctx, allocatorKey{}, allocator(f))
}

type (
	allocator    func(size int) []byte
	allocatorKey struct{}
)

// frameReader reads length-prefixed responses and manages their buffers.
type frameReader struct {
	r           io.Reader
	maxSize     int // The maximum frame size.
	trustedSize int // How much is allocated on the strength of the length prefix alone.
	reuse       bool
	last        []byte // The memory of the last large frame, with reuse.
}

// next reads a frame, into the caller's memory if that is large enough.
func (f *frameReader) next(allocate allocator) ([]byte, error) {
	size, err := f.size()
	if err != nil {
		return nil, err
	}
	frame := allocate(size)
	if len(frame) < size && size >= minRecycledFrame && cap(f.last)/maxBufferWasteRatio <= size {
		frame = f.last
	}
	if len(frame) >= size {
		_, err = io.ReadFull(f.r, frame[:size])
	} else if frame, err = f.readIntoNew(size); f.reuse && size >= minRecycledFrame {
		f.last = frame
	}
	if err != nil {
		return nil, err
	}
	// Full responses vary a little in size, and one that exceeds the buffer by a byte would be copied whole.
	f.trustedSize = max(f.trustedSize, 2*size)
	return frame[:size], nil
}

func (f *frameReader) size() (int, error) {
	var head [wire.FrameSizeBytes]byte
	if _, err := io.ReadFull(f.r, head[:]); err != nil {
		return 0, err
	}
	size := int(int32(binary.BigEndian.Uint32(head[:])))
	if size>>16 == 0x1503 && size > f.maxSize { // This is the header of a TLS alert.
		return 0, fmt.Errorf("%w: the broker speaks TLS", ErrProtocol)
	}
	if size < 4 || size > f.maxSize {
		return 0, fmt.Errorf("%w: a response of %d bytes, but the limit is %d", ErrProtocol, size, f.maxSize)
	}
	return size, nil
}

// readIntoNew reads into a new buffer that grows as the bytes arrive.
func (f *frameReader) readIntoNew(size int) ([]byte, error) {
	frame := uncleared(min(size, f.trustedSize))
	for n := 0; ; {
		m, err := io.ReadFull(f.r, frame[n:])
		if n += m; err != nil {
			return nil, err
		}
		if n == size {
			return frame, nil
		}
		grown := uncleared(min(size, 4*n))
		copy(grown, frame)
		frame = grown
	}
}

// uncleared allocates at least one byte, all of which the caller must overwrite. Clearing them, as make does, takes a fifth
// of a consumer's CPU time, and only strings.Builder offers memory without that.
func uncleared(size int) []byte {
	var b strings.Builder
	b.Grow(size)
	b.WriteByte(0) // An empty string need not point into the memory.
	return unsafe.Slice(unsafe.StringData(b.String()), size)
}
