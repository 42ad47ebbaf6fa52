package tiering

import (
	"context"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
)

// limiter limits a node's average transfer rate (KIP-956). A transfer runs at full speed, and the next one waits until
// the rate has allowed for it. A new rate applies to that wait at once.
type limiter struct {
	rate func() int64 // In bytes per second.

	mu      sync.Mutex
	debt    float64 // The bytes that the rate has not allowed yet.
	updated time.Time
}

// acquire waits until no debt is left, and then charges bytes.
func (l *limiter) acquire(ctx context.Context, bytes int64) error {
	for {
		wait := l.tryAcquire(bytes)
		if wait == 0 {
			return nil
		}
		if backoff.Sleep(ctx, wait); ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

func (l *limiter) tryAcquire(bytes int64) (wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, rate := time.Now(), float64(l.rate())
	l.debt, l.updated = max(0, l.debt-rate*now.Sub(l.updated).Seconds()), now
	if wait = time.Duration(min(l.debt/rate, tick.Seconds()) * float64(time.Second)); wait == 0 {
		l.debt += float64(bytes)
	}
	return wait
}
