package conn

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/barnabas-log/barnabas/wire"
)

const (
	// firstRead limits the allocation for a frame before its bytes arrive, unless the broker has sent larger
	// frames.
	firstRead = 1 << 20
	// large is the smallest response whose memory is recycled with Options.Reuse.
	large = 4 << 10
	// wasteful is the largest ratio of a recycled buffer's size to the frame's.
	wasteful = 1000
)

// WithMemory makes [Conn.Send] read the response into the caller's memory. f is called with the size of the
// response and must return quickly. The response's strings and records point into the returned slice. If the slice
// is too short, the connection allocates as usual.
func WithMemory(ctx context.Context, f func(size int) []byte) context.Context {
	return context.WithValue(ctx, memoryKey{}, memory(f))
}

type (
	memory    func(size int) []byte
	memoryKey struct{}
)

// frames reads length-prefixed responses and manages their buffers.
type frames struct {
	r       io.Reader
	most    int // The maximum frame size.
	trusted int // How much is allocated on the strength of the length prefix alone.
	reuse   bool
	last    []byte // The memory of the last large frame, with reuse.
}

// next reads a frame, into the caller's memory if that is large enough.
func (f *frames) next(lend memory) ([]byte, error) {
	size, err := f.size()
	if err != nil {
		return nil, err
	}
	frame := lend(size)
	if len(frame) < size && size >= large && cap(f.last)/wasteful <= size {
		frame = f.last
	}
	if len(frame) >= size {
		_, err = io.ReadFull(f.r, frame[:size])
	} else if frame, err = f.fresh(size); f.reuse && size >= large {
		f.last = frame
	}
	if err != nil {
		return nil, err
	}
	// Full responses vary a little in size, and one that exceeds the buffer by a byte would be copied whole.
	f.trusted = max(f.trusted, 2*size)
	return frame[:size], nil
}

func (f *frames) size() (int, error) {
	var head [wire.FrameSizeBytes]byte
	if _, err := io.ReadFull(f.r, head[:]); err != nil {
		return 0, err
	}
	size := int(int32(binary.BigEndian.Uint32(head[:])))
	if size>>16 == 0x1503 && size > f.most { // This is the header of a TLS alert.
		return 0, fmt.Errorf("%w: the broker speaks TLS", ErrProtocol)
	}
	if size < 4 || size > f.most {
		return 0, fmt.Errorf("%w: a response of %d bytes, but the limit is %d", ErrProtocol, size, f.most)
	}
	return size, nil
}

// fresh reads into a new buffer that grows as the bytes arrive.
func (f *frames) fresh(size int) ([]byte, error) {
	frame := make([]byte, min(size, f.trusted))
	for n := 0; ; {
		m, err := io.ReadFull(f.r, frame[n:])
		if n += m; err != nil {
			return nil, err
		}
		if n == size {
			return frame, nil
		}
		grown := make([]byte, min(size, 4*n))
		copy(grown, frame)
		frame = grown
	}
}
