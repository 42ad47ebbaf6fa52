package datadir

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

const (
	// FreeingTimeout is how long a file system may take to free the space of a removed file. Btrfs does so after its
	// next commit, which takes up to 30 seconds by default.
	FreeingTimeout = time.Minute
	// Other writers can hide the effect of one deletion or of a few small ones, so less than this proves nothing.
	minUnfreedSegments = 2
	minUnfreedBytes    = 1 << 20
	// maxCompression is the highest compression ratio of a file system at which a deletion is seen to free space.
	maxCompression = 16
)

// Unfreed counts the segments that were deleted to meet a disk usage limit since the file system last freed space. A
// snapshot or a hard link keeps a removed file's space, and the limit would then delete every record in vain. The zero
// value is ready for use by one goroutine.
type Unfreed struct {
	segments int
	bytes    int64
	// leastUnused is the lowest amount of unused space since the first of those deletions.
	leastUnused int64
	// pausedAt is when Check first asked for a pause, or zero. stopped is set FreeingTimeout later.
	pausedAt time.Time
	stopped  bool
}

// unused is not u.Free, which stays 0 within the space that is reserved for root. Nor does u.Used tell, because ZFS
// subtracts what only a snapshot holds from both that and the total.
func unused(u vfs.Usage) int64 { return u.Total - u.Used }

// Bytes returns the size of the segments whose space has not been freed.
func (f *Unfreed) Bytes() int64 { return f.bytes }

// Deleted records the deletion of a segment, with the disk usage just before and just after it. appended is what
// the caller wrote in between, which may have taken the freed space at once.
func (f *Unfreed) Deleted(bytes, appended int64, before, after vfs.Usage) {
	if unused(after)+appended-unused(before) > bytes/2 {
		*f = Unfreed{}
		return
	}
	if f.Observe(before); f.segments == 0 {
		f.leastUnused = unused(before)
	}
	f.segments++
	f.bytes += bytes
	f.Observe(after)
}

// Observe forgets the deletions if the file system has freed space since.
func (f *Unfreed) Observe(u vfs.Usage) {
	enough := f.bytes / maxCompression
	if f.stopped {
		enough = f.bytes / 2 // Otherwise every temporary file that comes and goes would cost more records.
	}
	if f.leastUnused = min(f.leastUnused, unused(u)); unused(u)-f.leastUnused > enough {
		*f = Unfreed{}
	}
}

// Check reports whether deleting must pause although the given number of bytes is lacking, and whether the space is
// overdue. Deleting pauses once the space that may still come covers the lack, or is a hundredth of the file system.
// Once that space is overdue, deleting stays paused however much is lacking.
func (f *Unfreed) Check(lacking int64, u vfs.Usage, now time.Time) (pause, overdue bool) {
	f.Observe(u)
	pause = f.segments >= minUnfreedSegments && f.bytes >= max(minUnfreedBytes, min(lacking, u.Total/100))
	if pause && f.pausedAt.IsZero() {
		f.pausedAt = now
	}
	f.stopped = f.stopped || !f.pausedAt.IsZero() && now.Sub(f.pausedAt) >= FreeingTimeout
	return pause || f.stopped, f.stopped
}
