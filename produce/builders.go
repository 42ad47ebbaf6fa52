package produce

import (
	"sync"

	"github.com/barnabas-log/barnabas/record"
)

const (
	// maxSpareBuilders and maxSpareBuilderBytes limit the memory that an idle producer keeps.
	maxSpareBuilders     = 16
	maxSpareBuilderBytes = 2 << 20
)

// spareBuilders keeps the memory of finished batches, because faulting in new memory costs more than filling it.
type spareBuilders struct {
	recent []*record.Builder
	// surplus serves a producer whose buffer fills and drains in waves. Only batches that are likely to be filled get
	// these, or thousands of small batches could each hold the memory of a full one.
	surplus sync.Pool
	filler  []byte // Makes a new builder grow. Allocating it each time would double the cost of that.
}

func (s *spareBuilders) take() (b *record.Builder) {
	n := len(s.recent)
	if n == 0 {
		return record.NewBuilder(record.BuilderOptions{})
	}
	b, s.recent = s.recent[n-1], s.recent[:n-1]
	return b
}

// takeFor is take for a batch that will probably reach a size. Growing to it in steps would copy each record five times.
func (s *spareBuilders) takeFor(size int) *record.Builder {
	if len(s.recent) > 0 {
		return s.take()
	}
	if b, ok := s.surplus.Get().(*record.Builder); ok {
		return b
	}
	b := s.take()
	if size = min(size, maxSpareBuilderBytes); len(s.filler) != size {
		s.filler = make([]byte, size)
	}
	_ = b.Add(record.Record{Value: s.filler}) // Reset keeps the memory.
	b.Reset(record.BuilderOptions{})
	return b
}

func (s *spareBuilders) keep(b *record.Builder) {
	if b.Size() > maxSpareBuilderBytes {
		return
	}
	if b.Reset(record.BuilderOptions{}); len(s.recent) < maxSpareBuilders {
		s.recent = append(s.recent, b)
	} else {
		s.surplus.Put(b)
	}
}
