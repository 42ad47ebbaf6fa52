package consume

import (
	"math/bits"
	"sync"
)

// buffer is the memory of an answer, with Options.Reuse. It is spare again when the program has
// finished all chunks in it.
type buffer struct {
	bytes []byte
	users int // The chunks, and who takes the answer apart.
}

// spares are buffers that nothing points into, by the power of two that their size is. The collector
// takes those that are not needed any more.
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

// drop notes that a user is done with a buffer. Nil is none.
func (s *spares) drop(b *buffer) {
	if b == nil {
		return
	}
	if b.users--; b.users == 0 {
		s[class(len(b.bytes))].Put(b)
	}
}
