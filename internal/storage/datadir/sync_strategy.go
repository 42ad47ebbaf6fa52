package datadir

import "time"

// SyncStrategy decides how to make a group of files durable: one fdatasync each, or one syncfs of the whole file
// system. Which is cheaper depends on the disk, the number of files, and other dirty data on the file system. For
// example, a syncfs also writes the gigabytes of topics with durability=os. SyncStrategy therefore measures both, and
// periodically retries the slower one.
type SyncStrategy struct {
	perFileCost, syncFSCost time.Duration // The recent cost of one fdatasync and of one syncfs; 0 if unknown.
	sincePerFile            int           // Groups since this method was last used.
	sinceSyncFS             int
}

const (
	// minSyncFSGroup is the smallest group for which a syncfs is tried.
	minSyncFSGroup = 3
	// retryPerFileAfter and retrySyncFSAfter are the numbers of groups after which the slower method is retried. A syncfs may take
	// seconds, so it is retried rarely.
	retryPerFileAfter = 64
	retrySyncFSAfter  = 512
	// maxTrialGroup is the largest group that is synced file by file just to measure the cost. Syncing thousands of
	// files takes seconds, during which all producers wait. A larger group is tried only if a syncfs takes longer than
	// typicalFileSync per file.
	maxTrialGroup   = 32
	typicalFileSync = time.Millisecond
)

// UseSyncFS reports whether to sync n files with one syncfs.
func (c *SyncStrategy) UseSyncFS(n int) bool {
	c.sincePerFile++
	c.sinceSyncFS++
	switch {
	case n < minSyncFSGroup:
		return false
	case (c.perFileCost == 0 || c.sincePerFile > retryPerFileAfter) && (n <= maxTrialGroup || c.syncFSCost > time.Duration(n)*typicalFileSync):
		return false
	case c.perFileCost == 0 || c.syncFSCost == 0 || c.sinceSyncFS > retrySyncFSAfter:
		return true
	}
	return c.syncFSCost < time.Duration(n)*c.perFileCost
}

// Observe records how long the sync of a group took.
func (c *SyncStrategy) Observe(together bool, n int, d time.Duration) {
	if together {
		c.sinceSyncFS = 0
		c.syncFSCost = movingAverage(c.syncFSCost, d)
		return
	}
	c.sincePerFile = 0
	c.perFileCost = movingAverage(c.perFileCost, d/time.Duration(n))
}

// movingAverage updates an exponential moving average with a weight of one quarter. A sample below an eighth of the
// average suggests that the disk has changed, so it replaces the average.
func movingAverage(old, d time.Duration) time.Duration {
	d = max(d, 1)
	if old == 0 || d < old/8 {
		return d
	}
	return old + (d-old)/4
}
