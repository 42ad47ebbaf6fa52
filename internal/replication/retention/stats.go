package retention

import (
	"sync"
	"sync/atomic"
)

// Deletions counts deleted segments.
type Deletions struct{ Segments, Bytes atomic.Int64 }

// Deleted returns the counters of the segments that were deleted for any reason. The owner of the logs adds to them.
func (r *Retention) Deleted() *Deletions { return &r.deleted }

// Liveness returns a lock that is never held during I/O.
func (r *Retention) Liveness() sync.Locker { return &r.mu }

// Pending returns how many partitions await a check of their segments, and how many the removal of files.
func (r *Retention) Pending() (checks, removals int) {
	checks, removals = r.trimmed.Len(), r.deleting.Len()
	r.mu.Lock()
	defer r.mu.Unlock()
	return checks + len(r.mu.touched), removals
}

// Dropped returns the counters of the segments whose records were lost to the limit.
func (t *Trimmer) Dropped() *Deletions { return &t.dropped }

// Percent returns the limit, or 0 if there is none.
func (t *Trimmer) Percent() int64 { return t.percent.Load() }

// IsStuck reports whether usage is above the limit, and either nothing can be deleted or deleting frees no space.
func (t *Trimmer) IsStuck() bool { return t.stuck.Load() }

// Pending returns how many partitions have new segments that the trimmer has not examined.
func (t *Trimmer) Pending() int { return t.rolled.Len() }
