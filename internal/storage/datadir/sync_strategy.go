package datadir

import "time"

// SyncChoice decides how to make a group of files durable: one fdatasync each, or one syncfs of the whole file
// system. Which is cheaper depends on the disk, the number of files, and other dirty data on the file system. For
// example, a syncfs also writes the gigabytes of topics with durability=os. SyncChoice therefore measures both, and
// periodically retries the slower one.
type SyncChoice struct {
	each, all time.Duration // The recent cost of one fdatasync and of one syncfs; 0 if unknown.
	sinceEach int           // Groups since this method was last used.
	sinceAll  int
}

const (
	// minTogether is the smallest group for which a syncfs is tried.
	minTogether = 3
	// retryEach and retryAll are the numbers of groups after which the slower method is retried. A syncfs may take
	// seconds, so it is retried rarely.
	retryEach = 64
	retryAll  = 512
	// maxTrial is the largest group that is synced file by file just to measure the cost. Thousands of files take
	// seconds, during which all producers wait. A larger group is tried only if a syncfs takes longer than
	// usualEach per file.
	maxTrial  = 32
	usualEach = time.Millisecond
)

// Together reports whether to sync n files with one syncfs.
func (c *SyncChoice) Together(n int) bool {
	c.sinceEach++
	c.sinceAll++
	switch {
	case n < minTogether:
		return false
	case (c.each == 0 || c.sinceEach > retryEach) && (n <= maxTrial || c.all > time.Duration(n)*usualEach):
		return false
	case c.each == 0 || c.all == 0 || c.sinceAll > retryAll:
		return true
	}
	return c.all < time.Duration(n)*c.each
}

// Took records how long the sync of a group took.
func (c *SyncChoice) Took(together bool, n int, d time.Duration) {
	if together {
		c.sinceAll = 0
		c.all = smooth(c.all, d)
		return
	}
	c.sinceEach = 0
	c.each = smooth(c.each, d/time.Duration(n))
}

// smooth updates an exponential moving average with a weight of one quarter. A sample below an eighth of the
// average suggests a different disk and replaces it at once.
func smooth(old, d time.Duration) time.Duration {
	d = max(d, 1)
	if old == 0 || d < old/8 {
		return d
	}
	return old + (d-old)/4
}
