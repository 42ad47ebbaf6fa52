package ratelimit

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestRateIsSharedAndCanChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var rate atomic.Int64
		l := Limiter{Rate: rate.Load, Burst: 50 * time.Millisecond}
		transfer := func(bytesPerSecond int64, workers, times, bytes int) (seconds float64) {
			rate.Store(bytesPerSecond)
			began := time.Now()
			var all sync.WaitGroup
			for range workers {
				all.Go(func() {
					for range times {
						if err := l.Acquire(t.Context(), bytes); err != nil {
							t.Error(err)
						}
					}
				})
			}
			all.Wait()
			return time.Since(began).Seconds()
		}
		if took := transfer(1e6, 3, 100, 10_000); took < 2.9 || took > 3.1 {
			t.Errorf("3 MB in %.2f s at 1 MB/s", took)
		}
		if took := transfer(math.MaxInt64, 1, 1000, 1<<30); took > 0 {
			t.Errorf("%v s without a limit", took)
		}
		time.AfterFunc(time.Minute, func() { rate.Store(1e6) })
		if took := transfer(1, 1, 2, 1<<20); took < 60 || took > 61 {
			t.Errorf("a wait of days took %v s, although the rate was raised after a minute", took)
		}
		rate.Store(0)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := l.Acquire(ctx, 1); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}
