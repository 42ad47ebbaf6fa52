// Package wake lets goroutines tell another one that it has work. It does not know what the work is.
package wake

import (
	"context"
	"time"
)

// Signal wakes one goroutine. If the goroutine is not waiting yet, its next wait returns at once. Pending wakeups coalesce
// into one. A goroutine that also waits for other events receives from the channel.
type Signal chan struct{}

// NewSignal returns a Signal without a pending wakeup.
func NewSignal() Signal { return make(Signal, 1) }

// Wake wakes the goroutine. It does not block.
func (s Signal) Wake() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Wait waits for a wakeup. It returns false if ctx ends first.
func (s Signal) Wait(ctx context.Context) bool { return s.WaitOr(ctx, nil) }

// WaitOr is like Wait, but also returns true when a timer or ticker fires. timer may be nil.
func (s Signal) WaitOr(ctx context.Context, timer <-chan time.Time) bool {
	select {
	case <-s:
	case <-timer:
	case <-ctx.Done():
		return false
	}
	return true
}
