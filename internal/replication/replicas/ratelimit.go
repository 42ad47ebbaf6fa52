package replicas

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
)

// maxBurst is how far the cleaner may run ahead of its rate limit. A smaller value would cost a timer per read, and
// a larger one would cause noticeable bursts.
const maxBurst = 50 * time.Millisecond

// maxWait is a practically infinite duration in nanoseconds that can still be added to a time.
const maxWait = 1 << 60

// rateLimiter is a bytes-per-second rate limiter shared by the cleaner's workers, or by the moves between log
// directories.
type rateLimiter struct {
	mu struct {
		lockorder.Mutex[lockorder.Throttle]
		rate float64
		// free is the time by which all bytes charged so far are paid off at the current rate.
		free time.Time
	}
}

// setRate changes the rate. It forgets the debt from the old rate, which at one byte per second could take days to
// pay off.
func (p *rateLimiter) setRate(bytesPerSecond float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.rate != bytesPerSecond {
		p.mu.rate, p.mu.free = bytesPerSecond, time.Time{}
	}
}

// reserve charges bytes and returns how long to wait, which is maxWait if the rate is not positive.
func (p *rateLimiter) reserve(bytes int) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.rate <= 0 {
		return maxWait
	}
	now := time.Now()
	if p.mu.free.Before(now) {
		p.mu.free = now
	}
	p.mu.free = p.mu.free.Add(time.Duration(min(float64(bytes)/p.mu.rate*float64(time.Second), maxWait)))
	return p.mu.free.Sub(now)
}

// wait charges bytes and waits as long as the rate requires.
func (p *rateLimiter) wait(ctx context.Context, bytes int) error {
	if wait := p.reserve(bytes); wait > maxBurst {
		backoff.Sleep(ctx, wait)
	}
	return ctx.Err()
}
