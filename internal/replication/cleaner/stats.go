package cleaner

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/background"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
)

// Stats are the log cleaner's metrics.
type Stats struct {
	// Passes counts successful passes and Failed unsuccessful ones. Interrupted passes count as neither.
	Passes, Failed atomic.Uint64
	// BytesRead includes both building the offset map and rewriting. BytesWritten is the output, and BytesFreed is
	// how much the logs shrank.
	BytesRead, BytesWritten, BytesFreed atomic.Uint64
	RecordsRead, RecordsRemoved         atomic.Uint64
	Nanos                               atomic.Uint64
	// Busy is the number of passes in progress. BytesMoved is the bytes read and written so far, including by those
	// passes.
	Busy       atomic.Int64
	BytesMoved atomic.Uint64
	// MapPercent is the offset map utilization of the last pass, relative to its allowed load.
	MapPercent atomic.Int64
	// DirtyPercent is the highest dirty ratio at the last scan. DelayMillis is the longest delay beyond
	// max.compaction.lag.ms.
	DirtyPercent, DelayMillis atomic.Int64
	// Uncleanable is how many logs cannot be cleaned.
	Uncleanable atomic.Int64
	// LastScanNanos is when the cleaner last scanned for work, in Unix nanoseconds.
	LastScanNanos atomic.Int64
}

func (s *Stats) recordPass(done commitlog.CleanResult, err error, took time.Duration) {
	switch {
	case err == nil:
		s.Passes.Add(1)
		s.MapPercent.Store(int64(100 * done.MapUse))
	case !background.IsInterruption(err):
		s.Failed.Add(1)
	}
	s.BytesRead.Add(uint64(done.BytesIndexed + done.BytesRead))
	s.BytesWritten.Add(uint64(done.BytesWritten))
	s.BytesFreed.Add(uint64(max(done.Freed, 0)))
	s.RecordsRead.Add(uint64(done.RecordsRead))
	s.RecordsRemoved.Add(uint64(done.RecordsRead - done.RecordsKept))
	s.Nanos.Add(uint64(took))
}

func (s *Stats) recordScan(now time.Time, ratio float64, delay time.Duration) {
	s.LastScanNanos.Store(now.UnixNano())
	s.DirtyPercent.Store(int64(100 * ratio))
	s.DelayMillis.Store(delay.Milliseconds())
}

// Stats returns the counters of compaction.
func (c *Cleaner) Stats() *Stats { return &c.stats }

// Liveness returns a lock that is never held during I/O.
func (c *Cleaner) Liveness() sync.Locker { return c.busy.Liveness() }
