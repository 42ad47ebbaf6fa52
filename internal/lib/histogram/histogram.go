// Package histogram counts durations in fixed buckets. It must not know what is measured or how the results are
// exported.
package histogram

import (
	"sync/atomic"
	"time"
)

// bounds are the upper bounds of the buckets, from the latency of an in-memory request to a client timeout. All
// histograms share them, so that they can be compared and added.
var bounds = [...]time.Duration{
	50 * time.Microsecond, 100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	1 * time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond,
	50 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	1 * time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second, 30 * time.Second,
}

// Durations is a histogram of durations. The zero value is ready to use, and it is safe for concurrent use.
type Durations struct {
	counts [len(bounds) + 1]atomic.Uint64
	nanos  atomic.Uint64
}

// Observe counts one duration. A negative one, caused by a clock adjustment, counts as 0.
func (t *Durations) Observe(d time.Duration) {
	d = max(d, 0)
	i := 0
	for i < len(bounds) && d > bounds[i] { // A linear search, because most durations fall in the first few buckets.
		i++
	}
	t.counts[i].Add(1)
	t.nanos.Add(uint64(d))
}

// Counts returns a snapshot of the histogram.
func (t *Durations) Counts() Counts {
	var c Counts
	for i := range t.counts {
		c.perBucket[i] = t.counts[i].Load()
	}
	c.Sum = time.Duration(t.nanos.Load())
	return c
}

// Counts is a snapshot of a Durations.
type Counts struct {
	perBucket [len(bounds) + 1]uint64
	Sum       time.Duration
}

// Add merges another snapshot into c.
func (c *Counts) Add(o Counts) {
	for i := range c.perBucket {
		c.perBucket[i] += o.perBucket[i]
	}
	c.Sum += o.Sum
}

// Total is how many durations were counted.
func (c *Counts) Total() uint64 {
	n := uint64(0)
	for _, x := range c.perBucket {
		n += x
	}
	return n
}

// Buckets returns the cumulative count for each upper bound, keyed by the bound in seconds.
func (c *Counts) Buckets() map[float64]uint64 {
	out := make(map[float64]uint64, len(bounds))
	n := uint64(0)
	for i, b := range bounds {
		n += c.perBucket[i]
		out[b.Seconds()] = n
	}
	return out
}
