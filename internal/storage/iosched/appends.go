package iosched

import "time"

const (
	// largeAppend is the size from which a log's new bytes are synced in the log's own file instead of the journal. The
	// journal saves two writes of file system metadata, but writes the data twice, which takes longer from this size on.
	largeAppend = 256 << 10
	// BulkAppend is that size for a bulk producer, and while the journal is congested.
	BulkAppend = largeAppend / 4
	// SmallAppend is the size below which an append always goes to the journal.
	SmallAppend = 8 << 10
	// replyWrites is how long a producer takes to answer an acknowledgement with more batches, in latencies of the disk.
	replyWrites = 16
	// LaneWorkers is how many groups of large appends of one class are synced at a time. One group writes its data while the
	// other waits for the file system's commit.
	LaneWorkers = 2
	// The journal is congested at congestedScore. A write that the bandwidth limits adds limitedScore, and any other takes one off.
	congestedScore, limitedScore = 24, 3
)

// congestion detects that the journal's writes take the disk's bandwidth, of which writing everything twice wastes half.
type congestion struct {
	score int
	last  time.Time
}

func (p *Policy) observeCongestion(bytes int64, took time.Duration) {
	c, hadPause := &p.congestion, p.since(p.lastLive) > 2*took
	if hadPause || bytes < BulkAppend || !isSlow(took, p.speed.best) {
		c.score = max(c.score-1, 0)
	} else if c.score = min(c.score+limitedScore, congestedScore); c.score == congestedScore {
		c.last = p.now
	}
}

// Append describes a log that needs a sync.
type Append struct {
	// New are the bytes since the last sync. Unsynced also includes those that are durable only in the journal.
	New, Unsynced int64
	// LastBulk is when at least BulkAppend bytes of the log were last synced without the journal.
	LastBulk time.Time
	// ExceedsJournal is set if the journal cannot take the append.
	ExceedsJournal bool
}

// BypassesJournal reports whether an append is synced in its log's own file, in turns, instead of as live I/O.
func (p Policy) BypassesJournal(a Append) bool {
	switch {
	case a.New < SmallAppend:
		return false
	case a.New < BulkAppend:
		// As live I/O, the first batch of each burst would close the window for the others. Beside a rival, they need that.
		return p.since(a.LastBulk) < replyWrites*p.speed.best && !p.isRecent(p.lastRival) && p.uses(ruleBurstStaysTogether)
	case p.isRecent(a.LastBulk) && p.uses(ruleBulkLogStays):
		return true // It would delay the small appends in the journal.
	case p.isRecent(p.congestion.last) && p.uses(ruleCongestionBypassesJournal):
		return true
	case a.Unsynced >= 4*a.New && !a.ExceedsJournal && p.uses(ruleJournaledLogStays):
		return false // The log's producers would wait for all its journaled data.
	}
	return a.New >= largeAppend && p.uses(ruleLargeBypassesJournal)
}

// FetchesAhead reports whether an in-sync follower fetches again before it has synced its last responses, of which the
// largest had the given size. Waiting for a fast disk costs less than the additional requests. Even that disk takes its time
// over a large append, though, for which the other partitions must not wait.
func (p Policy) FetchesAhead(bytes int) bool { return bytes >= Piece || !p.isFast() }
