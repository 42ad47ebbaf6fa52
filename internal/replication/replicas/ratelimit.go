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

// yieldDuration is how long background work keeps yielding after an append. It is this long because a producer that
// sends only a few records a second expects the same latency as a busy one.
const yieldDuration = time.Second

// workerPauseFactor is a worker's pause as a multiple of the time it worked.
const workerPauseFactor = 3

// compactionLeadRatio is how many bytes a cleaner worker must read and write per byte appended to compacted logs,
// regardless of pauses. Keeping a log at dirty ratio r takes a ratio of 2/r. If compaction were slower than the
// appends, the log would grow without bound.
const compactionLeadRatio = 8

// producerYielder makes a cleaner worker yield to producers. While records are being appended it pauses after each piece of
// work, so a request waits for the CPU or disk for at most one piece, not a whole pass.
type producerYielder struct {
	busy func() time.Duration // Returns how much longer to yield to producers; see Replicas.YieldTime.
	// appended returns the total bytes of appends started on compacted logs.
	appended func() int64

	// Bytes appended before the pass, and bytes read and written during it.
	before, moved int64
	began         time.Time // Start of the current piece.
}

// begin is called before a pass.
func (m *producerYielder) begin() {
	m.before = m.appended()
	m.moved, m.began = 0, time.Now()
}

// yield is called after each piece with the bytes it processed, and pauses if appends are awaited.
func (m *producerYielder) yield(ctx context.Context, bytes int, ended time.Time) {
	busy := m.busy() > 0
	m.moved += int64(bytes)
	isBehind := m.moved < compactionLeadRatio*(m.appended()-m.before)
	rest := time.Until(ended.Add(workerPauseFactor * ended.Sub(m.began)))
	if rest > 0 && busy && !isBehind {
		backoff.Sleep(ctx, rest)
	}
	m.began = time.Now()
}

// rateLimiter is a bytes-per-second rate limiter shared by the cleaner's workers, or by the moves between log
// directories.
type rateLimiter struct {
	mu struct {
		lockorder.Mutex[lockorder.Throttle]
		rate float64
		// free is the time at which the rate allows all bytes charged so far.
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
