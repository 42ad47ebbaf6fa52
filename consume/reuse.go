package consume

import (
	"math/bits"
	"sync"
)

// buffer holds one fetch response with Options.Reuse. It is recycled when all its chunks are processed.
type buffer struct {
	bytes []byte
	users int // A reference count of the chunks and the response handler.
}

// spares holds unused buffers in power-of-two size classes. The garbage collector frees idle ones.
type spares [bits.UintSize]sync.Pool

func class(size int) int { return bits.Len(uint(size - 1)) }

func (s *spares) get(size int) *buffer {
	b, ok := s[class(size)].Get().(*buffer)
	if !ok {
		b = &buffer{bytes: make([]byte, 1<<class(size))}
	}
	b.users = 1
	return b
}

// drop releases one reference to a buffer, which may be nil.
func (s *spares) drop(b *buffer) {
	if b == nil {
		return
	}
	if b.users--; b.users == 0 {
		s[class(len(b.bytes))].Put(b)
	}
}
