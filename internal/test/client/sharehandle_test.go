package client_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/consume"
)

// handleShares runs a member of a share group for a time.
func (s *shop) handleShares(d time.Duration, o consume.HandleOptions, handler func(context.Context, consume.Delivery) error) error {
	startAtEarliest(s.t, s.Client, "packers")
	ctx, cancel := context.WithTimeout(s.ctx, d)
	defer cancel()
	o.OnError = func(err error) {
		if !errors.Is(err, errOutOfStock) {
			s.t.Error(err)
		}
	}
	return s.ShareConsumer(consume.ShareOptions{Group: "packers", Topics: []string{"orders"}}).Handle(ctx, o, handler)
}

func (s *shop) wantSharesLeft(want int64) {
	s.t.Helper()
	var left atomic.Int64
	must(s.t, s.handleShares(15*time.Second, consume.HandleOptions{}, func(context.Context, consume.Delivery) error { left.Add(1); return nil }))
	if left.Load() != want {
		s.t.Errorf("%d records are left, want %d", left.Load(), want)
	}
}

func TestShareHandleRenewsLocksAndRepeatsNothing(t *testing.T) {
	inShop(t, 1, func(t *testing.T, s *shop) {
		s.fill(0, 100)
		var handled atomic.Int64
		must(t, s.handleShares(85*time.Second, consume.HandleOptions{Workers: 10, DrainTimeout: time.Minute}, func(ctx context.Context, d consume.Delivery) error {
			if time.Sleep(50 * time.Second); d.Count == 1 { // A lock lasts 30 s.
				handled.Add(1)
			}
			return ctx.Err()
		}))
		if s.wantSharesLeft(80); handled.Load() != 20 {
			t.Errorf("10 workers have handled %d records in two rounds", handled.Load())
		}
	})
}

func TestShareHandleSkipsNothing(t *testing.T) {
	inShop(t, 1, func(t *testing.T, s *shop) {
		s.fill(0, 20)
		var attempts atomic.Int64
		failFirst := func(_ context.Context, d consume.Delivery) error {
			if d.Offset > 0 {
				return nil
			}
			attempts.Add(1)
			return errOutOfStock
		}
		if err := s.handleShares(time.Minute, consume.HandleOptions{Workers: 1}, failFirst); !errors.Is(err, errOutOfStock) || attempts.Load() != 10 {
			t.Errorf("after %d attempts: %v", attempts.Load(), err)
		}
		err := s.handleShares(15*time.Second, consume.HandleOptions{}, func(ctx context.Context, d consume.Delivery) error {
			if <-ctx.Done(); d.Offset > 0 {
				t.Errorf("offset %d is repeated", d.Offset)
			}
			return ctx.Err()
		})
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("with a stuck handler: %v", err)
		}
		must(t, s.handleShares(30*time.Second, consume.HandleOptions{DeadLetter: s.DeadLetterTopic("failed")}, failFirst))
		if s.wantSharesLeft(0); recordCount(t, s.Client, "failed") != 1 {
			t.Error("want one dead letter")
		}
	})
}
