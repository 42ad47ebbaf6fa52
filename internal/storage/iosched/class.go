package iosched

// Class is a kind of disk I/O. The classes are declared in the order of their priority.
type Class int8

const (
	// Live is what acknowledgements wait for: the journal, small appends, and the reads of in-sync followers.
	Live Class = iota
	// Bulk is the sync of large appends.
	Bulk
	// CatchUp is the reads and writes for a replica that is not in the ISR, or that moves to another disk.
	CatchUp
	// Cold is what consumers read that is not in the page cache.
	Cold
	// Background is compaction, scrubbing, tiering, the journal's writeback and recovery points.
	Background
	// Classes is the number of classes.
	Classes
)

// String returns the name that metrics use.
func (c Class) String() string {
	return [Classes]string{"live", "bulk", "catch_up", "cold_read", "background"}[c]
}

// cost returns how far a byte advances the virtual time of a queued class, which is the inverse of its share: 8 to 6 to 2 to 1.
// Catch-up is close to bulk produce, because a replica must gain on the producers of its partition.
func (c Class) cost() int64 {
	return [Classes]int64{Bulk: 3, CatchUp: 4, Cold: 12, Background: 24}[c]
}
