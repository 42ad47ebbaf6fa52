// Package ratelimit shares a [quota.Pacer] among goroutines, and makes them wait for it.
package ratelimit

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/quota"
)

// Limiter limits an average rate of bytes. A transfer runs at full speed, and the next one waits until the rate has allowed for it.
type Limiter struct {
	// Rate returns the bytes per second. A new rate ends the waits within a second, and 0 stops all transfers.
	Rate func() int64
	// Burst is how far the transfers may run ahead of the rate, which saves small ones a timer each.
	Burst time.Duration

	mu struct {
		lockorder.Mutex[lockorder.Throttle]
		pacer quota.Pacer
	}
}

// TryAcquire charges bytes and returns 0, or returns how long to wait before the next try.
func (l *Limiter) TryAcquire(bytes int) time.Duration {
	rate := l.Rate()
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if wait := l.mu.pacer.Wait(rate, now); wait > l.Burst {
		return wait
	}
	l.mu.pacer.Spend(bytes, now)
	return 0
}

// Acquire waits until it can charge bytes. Its only error is that of ctx.
func (l *Limiter) Acquire(ctx context.Context, bytes int) error {
	for wait := l.TryAcquire(bytes); wait > 0; wait = l.TryAcquire(bytes) {
		if backoff.Sleep(ctx, wait); ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}
