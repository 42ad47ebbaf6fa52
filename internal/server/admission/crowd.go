package admission

import (
	"sync/atomic"
	"time"
)

// crowdSize is the number of goroutines that must work for clients within a second before an embedded broker queues their
// turns. A connection has two. Go's own scheduler serves fewer of them soon enough.
const crowdSize = 256

// crowd tells whether many goroutines work for clients. Its count is approximate at the start of each second.
type crowd struct {
	second, members atomic.Int64
	until           atomic.Int64 // The first second in which the latest crowd no longer counts.
}

// NewEmbedded returns a scheduler for a broker that shares the runtime with another program. The backlog may then be that
// program's, and clients that wait would only give it their share of the CPU. So they wait only if they are many,
// and only while that shortens the backlog.
func NewEmbedded(b Backlog) *Scheduler {
	s := New(b)
	s.crowd = new(crowd)
	return s
}

// secondOf numbers the seconds from 1, so that a new turn has been counted in none.
func (s *Scheduler) secondOf(now time.Time) int64 { return 1 + int64(now.Sub(s.created)/time.Second) }

// isActive reports whether the scheduler may queue turns.
func (s *Scheduler) isActive(now time.Time) bool {
	return s != nil && (s.crowd == nil || s.secondOf(now) < s.crowd.until.Load())
}

// count counts the goroutine of a turn, at most once a second.
func (c *crowd) count(t *Turn, second int64) {
	if t.counted == second {
		return
	}
	t.counted = second
	if last := c.second.Load(); second > last && c.second.CompareAndSwap(last, second) {
		c.members.Store(0)
	}
	if c.members.Add(1) >= crowdSize {
		c.seen(second)
	}
}

func (c *crowd) seen(second int64) { c.until.Store(second + 2) }
