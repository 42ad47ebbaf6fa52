package consume

import (
	"math/bits"
	"sync"
)

// buffer holds one fetch response with Options.Reuse. It is recycled when all its chunks are processed.
type buffer struct {
	bytes []byte
	refs  int // A reference count of the chunks and the response handler.
}

// bufferPool holds unused buffers in power-of-two size classes. The garbage collector frees idle ones.
type bufferPool [bits.UintSize]sync.Pool

func sizeClass(size int) int { return bits.Len(uint(size - 1)) }

func (s *bufferPool) get(size int) *buffer {
	b, ok := s[sizeClass(size)].Get().(*buffer)
	if !ok {
		b = &buffer{bytes: make([]byte, 1<<sizeClass(size))}
	}
	b.refs = 1
	return b
}

// release releases one reference to a buffer, which may be nil.
func (s *bufferPool) release(b *buffer) {
	if b == nil {
		return
	}
	if b.refs--; b.refs == 0 {
		s[sizeClass(len(b.bytes))].Put(b)
	}
}
