package parallel

import (
	"context"
	"sync"
	"time"
)

// First returns the result of the first of n attempts that succeeds, or else the failures in the order in which they occurred. It begins
// the next attempt as soon as one has failed, or after the delay. It cancels the others, and waits for them, before it returns.
func First[T any](ctx context.Context, n int, delay time.Duration, attempt func(ctx context.Context, i int) (T, error)) (result T, failures []error) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	type outcome struct {
		result T
		err    error
	}
	outcomes := make(chan outcome, n)
	for begun := 0; ; {
		var nextIsDue <-chan time.Time
		if begun < n && (begun == 0 || ctx.Err() == nil) {
			i := begun
			running.Go(func() {
				result, err := attempt(ctx, i)
				outcomes <- outcome{result, err}
			})
			begun++
			nextIsDue = time.After(delay)
		}
		if len(failures) == begun {
			return result, failures
		}

		select {
		case <-nextIsDue:
		case o := <-outcomes:
			if o.err == nil {
				return o.result, nil
			}
			failures = append(failures, o.err)
		}
	}
}
