package disk

import (
	"sync/atomic"
	"time"
)

const (
	// fastWrite is the write latency below which a disk counts as fast. It lies between the latencies of a local SSD and
	// of a cloud volume.
	fastWrite = 400 * time.Microsecond
	// A fast disk counts as slow again after slowWritesInARow writes of at most smallWrite bytes have taken slowWrite or longer.
	slowWrite        = 2 * fastWrite
	slowWritesInARow = 32
	smallWrite       = 64 << 10
)

// speed tells a fast disk from a slow one. One fast write is enough, because slower ones may reflect the load. The verdict
// is not final, though: a volume slows down when its burst credits are spent, or when a cache in front of it is full.
type speed struct {
	// untilSlow is how many more slow writes it takes to count as slow.
	untilSlow atomic.Int32
}

func (s *speed) isFast() bool { return s.untilSlow.Load() > 0 }

// observe learns from a durable write.
func (s *speed) observe(bytes int64, took time.Duration) {
	switch wasFast := s.isFast(); {
	case took <= 0: // The clock is too coarse, or was set back.
	case took < fastWrite, took < slowWrite && wasFast:
		s.untilSlow.Store(slowWritesInARow)
	case wasFast && bytes <= smallWrite:
		s.untilSlow.Add(-1)
	}
}
