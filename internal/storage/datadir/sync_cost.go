package datadir

import (
	"cmp"
	"slices"
	"time"
)

// SyncCost estimates which appends are cheaper to write twice, through the journal, than to sync in their own files. It
// learns the disk's bandwidth and its cost per file from the syncs that the flusher performs anyway. The zero value is
// ready for use.
type SyncCost struct {
	perMiB, perFile median
	journaled       int64 // Bytes since perFile was last forgotten.
}

// median is the median of the last full set of samples, or 0. With a mean, one stalled sync could change the flusher's
// choice, after which no further sample would correct it.
type median struct {
	value   time.Duration
	samples []time.Duration
}

func (m *median) add(d time.Duration) {
	if m.samples = append(m.samples, d); len(m.samples) == costSamples {
		slices.Sort(m.samples)
		m.value, m.samples = m.samples[costSamples/2], m.samples[:0]
	}
}

const (
	// MinBreakEven is the lowest result of BreakEven. Below it, a file's partial pages and its inode already amount to as
	// many bytes as the append.
	MinBreakEven = 16 << 10
	// MaxBreakEven is the highest result of BreakEven. It keeps bulk traffic out of the journal.
	MaxBreakEven = 256 << 10
	// assumedPerMiB is used until syncs have measured the bandwidth. It equals about 500 MB/s.
	assumedPerMiB = 2 * time.Millisecond
	// bulkSync is the number of bytes per file from which a sync mostly measures bandwidth.
	bulkSync = 256 << 10
	// costSamples is the number of syncs from which each cost is taken.
	costSamples = 31
	// remeasureAfter is the number of journaled bytes after which the cost per file is forgotten. The next groups are
	// then synced in their own files, which measures it again.
	remeasureAfter = 16 << 30
)

// ObserveFiles records that syncing a group of files, with that many new bytes in all, took d. Only a group that is large
// enough for the journal says what the journal would save, because the files of a group share part of the cost.
func (c *SyncCost) ObserveFiles(files int, bytes int64, d time.Duration, couldUseJournal bool) {
	switch {
	case bytes >= int64(files)*bulkSync:
		c.observeBandwidth(bytes, d)
	case couldUseJournal:
		transfer := c.costPerMiB() * time.Duration(bytes>>10) / 1024
		c.perFile.add(max(d-transfer, 0) / time.Duration(files))
	}
}

// ObserveJournal records that writing and syncing a frame of the journal took d.
func (c *SyncCost) ObserveJournal(bytes int64, d time.Duration) {
	if bytes >= bulkSync {
		c.observeBandwidth(bytes, d)
	}
	if c.journaled += bytes; c.journaled >= remeasureAfter {
		c.perFile.value, c.journaled = 0, 0
	}
}

func (c *SyncCost) observeBandwidth(bytes int64, d time.Duration) {
	c.perMiB.add(d * 1024 / time.Duration(bytes>>10))
}

func (c *SyncCost) costPerMiB() time.Duration { return cmp.Or(c.perMiB.value, assumedPerMiB) }

// BreakEven returns the number of bytes whose transfer takes as long as syncing one more file in a group.
func (c *SyncCost) BreakEven() int64 {
	return min(max(int64(c.perFile.value)<<20/int64(c.costPerMiB()), MinBreakEven), MaxBreakEven)
}
