package rfc46

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"
)

// Partition is what one producer publishes on one topic.
type Partition struct {
	Subject string // The topic.
	Address string // The producer.
}

func (p Partition) compare(q Partition) int {
	return cmp.Or(strings.Compare(p.Subject, q.Subject), strings.Compare(p.Address, q.Address))
}

// Send is a message to publish.
type Send struct {
	Message
	// Content is the second frame, if the kind has one.
	Content []byte
}

// cursor tracks a node's position in a partition and its fetch of missing records.
//
//	         something is missing           due: no response, retry
//	idle ─────────────────────────▶ fetching ───┐
//	  ▲                              │  ▲       │ with backoff
//	  └──────────────────────────────┘  └───────┘
//	   next has reached end, or maxTries were unanswered
type cursor struct {
	Partition
	subject, address []byte // Partition's fields as bytes, for messages.

	next uint64 // The sequence that is wanted next.
	end  uint64 // One past the last that is known to exist.

	// The in-flight fetch, if until is nonzero.
	asked uint64    // First sequence, or the position at the last check.
	until uint64    // One past the last sequence requested.
	tries int       // Unanswered attempts, plus the current one.
	sent  time.Time // Time of the last attempt.
	due   time.Time // Time of the next check.
	place int       // Index in fetcher.heap.

	// gone, if nonzero, is the lowest start offset reported by peers that no longer have the next record. goneSince
	// and goneAt are the times of the first and the latest report.
	gone              uint64
	goneSince, goneAt time.Time
}

func newCursor(p Partition) cursor {
	return cursor{Partition: p, subject: []byte(p.Subject), address: []byte(p.Address)}
}

func (c *cursor) is(subject, address []byte) bool {
	return string(address) == c.Address && string(subject) == c.Subject
}

// exists records that the given sequence number has been published.
func (c *cursor) exists(sequence uint64) { c.end = max(c.end, sequence+1) }

// fetcher fetches the records that cursors are missing, with retries.
type fetcher struct {
	self     []byte // The requester's address.
	retry    time.Duration
	maxRetry time.Duration
	// patience is how long to wait for a record that was reported as deleted before skipping it.
	patience time.Duration
	chunk    uint64

	heap  []*cursor // Fetching cursors, as a min-heap by due.
	sends []Send
}

// chunkSize matches the C implementation. A fetch ends at a multiple of it.
const chunkSize = 100_000

// maxTries is the number of unanswered attempts after which a fetch is abandoned, which takes over a minute with
// the default backoff. A new head or record restarts the fetch. The limit covers records lost when a producer
// failed before any store had them.
const maxTries = 12

func newFetcher(self string, retry, maxRetry, patience time.Duration, chunk int) fetcher {
	f := fetcher{self: []byte(self), retry: orSpan(retry, time.Second), patience: patience, chunk: uint64(orDefault(chunk, chunkSize))}
	f.maxRetry = max(orSpan(maxRetry, 8*time.Second), f.retry)
	return f
}

func orSpan(d, otherwise time.Duration) time.Duration {
	if d == 0 {
		return otherwise
	}
	return d
}

func orDefault(n, otherwise int) int {
	if n == 0 {
		return otherwise
	}
	return n
}

// want starts a fetch if c is missing records and has none in flight.
func (f *fetcher) want(now time.Time, c *cursor) {
	if c.until == 0 && c.next < c.end {
		f.fetch(now, c)
	}
}

func (f *fetcher) fetch(now time.Time, c *cursor) {
	count := f.chunk - c.next%f.chunk
	f.sends = append(f.sends, Send{Message: Message{
		Kind: Fetch, Topic: c.address, Address: f.self, Subject: c.subject, Sequence: c.next, Count: uint32(count),
	}})
	wait := min(f.retry<<min(c.tries, 16), f.maxRetry)
	fresh := c.until == 0
	c.asked, c.until, c.tries, c.sent, c.due = c.next, c.next+count, c.tries+1, now, now.Add(wait)
	if until := c.goneSince.Add(f.patience); c.gone > c.next && until.After(now) && until.Before(c.due) {
		c.due = until
	}
	if fresh {
		c.place = len(f.heap)
		f.heap = append(f.heap, c)
	}
	f.fix(c.place)
}

// later schedules a fetch for c after the retry backoff, unless the records arrive first.
func (f *fetcher) later(now time.Time, c *cursor) {
	f.rest(c)
	c.asked, c.until, c.sent, c.due, c.place = c.next, c.next+1, now, now.Add(f.retry), len(f.heap)
	f.heap = append(f.heap, c)
	f.fix(c.place)
}

// took advances c past the record at c.next.
func (f *fetcher) took(now time.Time, c *cursor) {
	c.next++
	c.end = max(c.end, c.next)
	if c.until != 0 {
		f.proceed(now, c)
	}
}

// proceed ends c's fetch if c has caught up, or fetches the next chunk if the current one is complete.
func (f *fetcher) proceed(now time.Time, c *cursor) {
	c.gone = 0
	switch {
	case c.next >= c.end:
		f.rest(c)
	case c.next >= c.until:
		c.tries = 0
		f.fetch(now, c)
	}
}

// rest ends c's fetch.
func (f *fetcher) rest(c *cursor) {
	if c.until == 0 {
		return
	}
	c.until, c.tries, c.gone = 0, 0, 0
	last := len(f.heap) - 1
	at := c.place
	f.heap[at] = f.heap[last]
	f.heap[at].place = at
	f.heap[last] = nil
	f.heap = f.heap[:last]
	if at < last {
		f.fix(at)
	}
}

// hasIt handles a store's report that it has c.next by shortening c's backoff to the initial value.
func (f *fetcher) hasIt(c *cursor) {
	if c.until != 0 {
		f.hurry(c, c.sent.Add(f.retry))
	}
}

// listens handles a subscription to prefix on the publisher. A newly connected subscriber to fetches has missed
// those just sent, so they are resent once.
func (f *fetcher) listens(prefix []byte) {
	if len(prefix) == 0 || Kind(prefix[0]) != Fetch || len(f.heap) > maxHurried {
		return
	}
	for _, c := range slices.Clone(f.heap) {
		if c.tries == 1 && bytes.HasPrefix(c.address, prefix[1:]) {
			f.hurry(c, c.sent.Add(welcomeInterval))
		}
	}
}

// welcomeInterval is the minimum delay before a fetch is resent for a new subscriber.
const welcomeInterval = 10 * time.Millisecond

// maxHurried bounds the work that a subscription can cause. With more fetches in flight, the regular retries
// suffice.
const maxHurried = 1024

// isGone records that a peer no longer has any record before first.
func (f *fetcher) isGone(now time.Time, c *cursor, first uint64) {
	if c.until == 0 {
		return // No fetch is in flight, so the response is stale.
	}
	if c.gone == 0 {
		c.gone, c.goneSince = first, now
	}
	c.gone, c.goneAt = min(c.gone, first), now
	f.hurry(c, c.goneSince.Add(f.patience))
}

func (f *fetcher) hurry(c *cursor, due time.Time) {
	if due.Before(c.due) {
		c.due = due
		f.fix(c.place)
	}
}

// tick retries the fetches that are due. If a cursor's next record is permanently lost, tick calls skip, which must
// advance the cursor.
func (f *fetcher) tick(now time.Time, skip func(c *cursor, to uint64)) {
	for len(f.heap) > 0 && !f.heap[0].due.After(now) {
		c := f.heap[0]
		switch {
		case c.next > c.asked: // Slow, but making progress.
			c.asked, c.tries, c.due = c.next, 1, now.Add(f.retry)
			f.fix(0)
		case f.skips(now, c):
			skip(c, c.gone)
			c.end, c.tries = max(c.end, c.next), 0
			if c.gone = 0; c.next >= c.end {
				f.rest(c)
			} else {
				f.fetch(now, c)
			}
		case c.tries >= maxTries:
			c.end = c.next
			f.rest(c)
		default:
			f.fetch(now, c)
		}
	}
}

// skips reports whether c.next has been unavailable for the whole timeout and the latest fetch was also answered
// with a report of its deletion. One early report is not enough: its sender may have been misidentified or may have
// left.
func (f *fetcher) skips(now time.Time, c *cursor) bool {
	return c.gone > c.next && !now.Before(c.goneSince.Add(f.patience)) && !c.goneAt.Before(c.sent)
}

// deadline returns when tick must next be called, or zero.
func (f *fetcher) deadline() time.Time {
	if len(f.heap) == 0 {
		return time.Time{}
	}
	return f.heap[0].due
}

// fix restores the order of the heap after the cursor at i was changed.
func (f *fetcher) fix(i int) {
	h := f.heap
	for i > 0 && h[i].due.Before(h[(i-1)/2].due) {
		f.swap(i, (i-1)/2)
		i = (i - 1) / 2
	}
	for {
		first := 2*i + 1
		if first+1 < len(h) && h[first+1].due.Before(h[first].due) {
			first++
		}
		if first >= len(h) || !h[first].due.Before(h[i].due) {
			return
		}
		f.swap(i, first)
		i = first
	}
}

func (f *fetcher) swap(i, j int) {
	h := f.heap
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i, j
}

// sooner is the earlier of two deadlines, where zero means never.
func sooner(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
