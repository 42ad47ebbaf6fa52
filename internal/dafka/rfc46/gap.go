package rfc46

import "time"

// gap describes the records from a cursor's position on that its peers lack.
type gap struct {
	end        uint64    // The first record that some peer has, or 0 if no peer has reported a gap.
	until      time.Time // The end of the wait for another source.
	reportedAt time.Time // The time of the latest report.
	isExpired  bool      // Retention has deleted the records.
	lackedBy   []string  // The stores that could not serve the latest fetch.
	stalledAt  time.Time // The time of the last Stall.
}

// Stall reports that no reachable store has the records in [From, To), and that the node waits for other stores.
type Stall struct {
	Partition
	From, To uint64
	Stores   Members
}

// stallInterval is how often a Stall is repeated.
const stallInterval = time.Minute

// noteHolding takes note of whether the sender of a head has c's next record. The records before expired are known to be
// deleted on purpose.
func (f *fetcher) noteHolding(now time.Time, c *cursor, head *Message, expired uint64) {
	h, g := head.Holding(), &c.gap
	first, until := h.next(c.next), now.Add(f.gapTimeout)
	if expired > c.next {
		first, until = min(first, expired), now.Add(f.skipTimeout)
	}
	switch {
	case c.fetchEnd == 0 || c.seek != nil: // No fetch is in flight, so this is no response.
	case first == c.next:
		f.resetBackoff(c)
	default:
		if g.end == 0 {
			*g = gap{end: first, until: until}
		}
		g.end, g.until, g.reportedAt, g.isExpired = min(g.end, first), earlier(g.until, until), now, g.isExpired || expired > c.next
		if head.Detail != nil {
			g.lackedBy = addStore(g.lackedBy, head.Detail.Store)
		}
		f.checkWhenPassable(c)
	}
}

// noteEnd handles a store's response that it has no record from a fetch's start on.
func (f *fetcher) noteEnd(c *cursor, m *Message) {
	if c.gap.end > c.next && m.Detail != nil && m.Sequence == c.next {
		c.gap.lackedBy = addStore(c.gap.lackedBy, m.Detail.Store)
		f.checkWhenPassable(c)
	}
}

func (f *fetcher) checkWhenPassable(c *cursor) {
	if len(f.awaited(c)) == 0 && !c.gap.reportedAt.Before(c.sent) {
		f.rescheduleEarlier(c, c.gap.until)
	}
}

// awaited returns the stores that may still have c's next record.
func (f *fetcher) awaited(c *cursor) Members {
	if !f.awaitsStores || c.gap.isExpired {
		return nil
	}
	return f.members.Absent(append(c.gap.lackedBy, f.ownStore))
}

// isGapOverdue reports whether c.next has been unavailable for the whole timeout. The latest fetch must also have been
// answered with a report of the gap. One early report is not enough, because its sender may have been misidentified or
// may have left.
func (c *cursor) isGapOverdue(now time.Time) bool {
	return c.gap.end > c.next && !now.Before(c.gap.until) && !c.gap.reportedAt.Before(c.sent)
}

// passOrAwait skips an overdue gap, unless a store has not responded.
func (f *fetcher) passOrAwait(now time.Time, c *cursor, skip func(c *cursor, to uint64)) {
	stores := f.awaited(c)
	if len(stores) == 0 {
		skip(c, c.gap.end)
		f.moveTo(now, c, c.gap.end)
		return
	}
	if c.tries > 1 && now.Sub(c.gap.stalledAt) >= stallInterval { // A response to the first fetch may have preceded the gap.
		c.gap.stalledAt = now
		f.stalls = append(f.stalls, Stall{c.Partition, c.next, c.gap.end, stores})
		f.sends = append(f.sends, f.members.Announcement()) // A store can be removed only if the others know it.
	}
	f.fetch(now, c)
}
