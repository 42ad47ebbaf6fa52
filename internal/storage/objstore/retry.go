package objstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
)

// The wait between attempts doubles from firstRetry, so they span about half a minute.
const (
	maxAttempts = 8
	firstRetry  = 250 * time.Millisecond
)

// permanent marks an error that would recur until an operator changes something, such as denied access.
type permanent struct{ error }

func (e permanent) Unwrap() error { return e.error }

func isTransient(err error) bool {
	return err != nil && !errors.Is(err, ErrNotFound) && !errors.As(err, new(permanent)) && !errors.As(err, new(*fs.PathError))
}

// retrying repeats the requests to a store that fail transiently.
type retrying struct {
	store   Store
	onRetry func(error)
}

// Retry returns a store that repeats failed requests to s a few times, for callers that cannot try again later. It calls
// onRetry, possibly concurrently, before it first repeats a request.
func Retry(s Store, onRetry func(error)) Store { return retrying{s, onRetry} }

func (r retrying) do(ctx context.Context, request func() error) error {
	for attempt, wait := 1, firstRetry; ; attempt, wait = attempt+1, 2*wait {
		err := request()
		switch {
		case !isTransient(err) || ctx.Err() != nil:
			return err
		case attempt == maxAttempts:
			return fmt.Errorf("%w (after %d attempts)", err, attempt)
		case attempt == 1:
			r.onRetry(err)
		}
		// The jitter spreads out parallel requests that were throttled together.
		if backoff.Sleep(ctx, wait*3/4+rand.N(wait/2)); ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

func (r retrying) Put(ctx context.Context, key string, body Body) error {
	return r.do(ctx, func() error { return r.store.Put(ctx, key, body) })
}

func (r retrying) Get(ctx context.Context, key string, offset, limit int64) (b []byte, err error) {
	err = r.do(ctx, func() (err error) {
		b, err = r.store.Get(ctx, key, offset, limit)
		return err
	})
	return b, err
}

func (r retrying) List(ctx context.Context, prefix, after string) (page []Object, err error) {
	err = r.do(ctx, func() (err error) {
		page, err = r.store.List(ctx, prefix, after)
		return err
	})
	return page, err
}

func (r retrying) Delete(ctx context.Context, key string) error {
	return r.do(ctx, func() error { return r.store.Delete(ctx, key) })
}
