package commitlog

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

const (
	// checkLifetime is the longest time for which a check spares later fetches theirs. A fetch notices that a page was evicted,
	// but not that another program has since read it back from the disk. The limit keeps that improbable.
	checkLifetime = time.Minute
	// maxCheckedRanges allows for the tail and several consumers that replay the same segment at different offsets.
	maxCheckedRanges = 16
)

// checkedRange is a run of whole batches that were verified, or appended after their verification.
type checkedRange struct {
	position, end int64
	from, to      model.Offset
}

// checkedRanges are the parts of an open segment file that were checked recently. The log's mu guards them.
type checkedRanges struct {
	// all are the valid ranges, and recent are those checked since halfTime. When half the lifetime has passed since then,
	// recent replaces all. That way ranges can be merged regardless of their age.
	all, recent rangeSet
	halfTime    time.Time
	// version is that of the file when the ranges were checked.
	version fileVersion
}

// fileVersion changes whenever bytes of a segment file may have changed, other than by an append.
type fileVersion struct {
	generation int64 // Of the log.
	contents   int64 // See [vfs.FileCache.Version].
}

// advance drops the ranges that are too old or belong to another version of the file.
func (c *checkedRanges) advance(now time.Time, version fileVersion) {
	switch age := now.Sub(c.halfTime); {
	case age >= checkLifetime || version != c.version:
		c.all, c.recent, c.halfTime, c.version = c.all[:0], c.recent[:0], now, version
	case age >= checkLifetime/2:
		c.all, c.recent, c.halfTime = c.recent, c.all[:0], c.halfTime.Add(checkLifetime/2)
	}
}

func (c *checkedRanges) add(r checkedRange) {
	c.all, c.recent = c.all.with(r), c.recent.with(r)
}

// find returns the range that holds an offset.
func (c *checkedRanges) find(o model.Offset) (checkedRange, bool) {
	for _, r := range c.all {
		if r.from <= o && o < r.to {
			return r, true
		}
	}
	return checkedRange{}, false
}

// forget drops the ranges that overlap some bytes, because those are about to be read from the disk.
func (c *checkedRanges) forget(position, end int64) {
	overlaps := func(r checkedRange) bool { return r.position < end && position < r.end }
	c.all, c.recent = slices.DeleteFunc(c.all, overlaps), slices.DeleteFunc(c.recent, overlaps)
}

// rangeSet holds ranges that do not touch, the most recently extended last.
type rangeSet []checkedRange

func (s rangeSet) with(r checkedRange) rangeSet {
	kept := s[:0]
	for _, x := range s {
		if x.end < r.position || r.end < x.position {
			kept = append(kept, x)
		} else {
			r = checkedRange{min(x.position, r.position), max(x.end, r.end), min(x.from, r.from), max(x.to, r.to)}
		}
	}
	if len(kept) == maxCheckedRanges {
		kept = slices.Delete(kept, 0, 1)
	}
	return append(kept, r)
}
