package conn

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/barnabas-log/barnabas/wire"
)

const (
	// firstRead is what a frame gets before its bytes have come, unless the broker has sent larger ones.
	firstRead = 1 << 20
	// large is from which size on answers use memory again: see Options.Reuse.
	large = 4 << 10
	// wasteful is how many times larger than a frame the memory of an older one may be.
	wasteful = 1000
)

// WithMemory has [Conn.Send] read the answer into memory of the caller's. When the size is known, f is
// asked for so many bytes, and must return soon; the answer's strings and records point into them. If
// it returns fewer, the connection finds memory as it does for others.
func WithMemory(ctx context.Context, f func(size int) []byte) context.Context {
	return context.WithValue(ctx, memoryKey{}, memory(f))
}

type (
	memory    func(size int) []byte
	memoryKey struct{}
)

// frames reads what a broker sends, and finds memory for it.
type frames struct {
	r       io.Reader
	most    int // bytes of a frame
	trusted int // what a size alone may cost
	reuse   bool
	last    []byte // The memory of the last large frame, with reuse.
}

// next reads a frame, into what is lent if that is large enough.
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
	// Full answers differ a little in size, and one that is a byte too large would be copied whole.
	f.trusted = max(f.trusted, 2*size)
	return frame[:size], nil
}

func (f *frames) size() (int, error) {
	var head [wire.FrameSizeBytes]byte
	if _, err := io.ReadFull(f.r, head[:]); err != nil {
		return 0, err
	}
	size := int(int32(binary.BigEndian.Uint32(head[:])))
	if size>>16 == 0x1503 && size > f.most { // How TLS refuses what is none.
		return 0, fmt.Errorf("%w: the broker speaks TLS", ErrProtocol)
	}
	if size < 4 || size > f.most {
		return 0, fmt.Errorf("%w: an answer of %d bytes, at most %d are taken", ErrProtocol, size, f.most)
	}
	return size, nil
}

// fresh reads into new memory, which grows as the bytes come.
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
