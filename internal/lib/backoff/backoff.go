// Package backoff computes how long a client waits before it retries: exponential backoff with jitter, with the
// defaults of Kafka's clients (KIP-580). It must not know what is being retried.
package backoff

import (
	"math/rand/v2"
	"time"
)

const (
	// Initial is the delay after the first failure, before jitter.
	Initial = 100 * time.Millisecond
	// limit is the longest delay before jitter.
	limit = time.Second
	// jitter spreads out clients that all failed at the same moment.
	jitter = 0.2
)

// Delay returns the wait after a failure. The argument counts the consecutive failures before this one.
func Delay(earlierFailures int) time.Duration {
	d := min(Initial<<min(earlierFailures, 8), limit)
	return time.Duration(float64(d) * (1 - jitter + 2*jitter*rand.Float64()))
}

// Schedule lets partitions that fail together retry together, so that one metadata request serves all of them. With
// independent jitter, each of thousands of partitions would send its own. The zero value is ready to use; it is not
// safe for concurrent use.
type Schedule struct {
	retryAt  time.Time
	failures int
}

// Next returns when to retry. That is the time of the retry already scheduled, unless the caller has failed fewer
// times and so gets an earlier one.
func (s *Schedule) Next(now time.Time, earlierFailures int) time.Time {
	if !s.retryAt.After(now) || earlierFailures < s.failures {
		s.retryAt, s.failures = now.Add(Delay(earlierFailures)), earlierFailures
	}
	return s.retryAt
}
