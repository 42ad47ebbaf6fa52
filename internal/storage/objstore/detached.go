package objstore

import (
	"context"
	"fmt"
)

// maxDetached limits the goroutines and threads that a mount that hangs can hold. It is above the number of requests
// that a node with default settings sends at once, except during large deletions.
const maxDetached = 64

// detached makes a store honor contexts although its calls cannot be interrupted, as with a network file system whose
// server is gone. Each request runs in its own goroutine, which the caller abandons when its context ends.
type detached struct {
	store Store
	slots chan struct{} // Holds a token for each running request, abandoned or not.
}

func detach(s Store) Store { return detached{s, make(chan struct{}, maxDetached)} }

func runDetached[T any](ctx context.Context, d detached, o Operation, key string, request func() (T, error)) (none T, _ error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	slots := d.slots
	for ctx.Err() == nil {
		select {
		case slots <- struct{}{}:
			slots = nil
			go func() {
				value, err := request()
				<-d.slots
				done <- result{value, err}
			}()
		case r := <-done:
			return r.value, r.err
		case <-ctx.Done():
		}
	}
	return none, fmt.Errorf("%s %q: %w", o, key, ctx.Err())
}

func (d detached) Put(ctx context.Context, key string, body Body) error {
	_, err := runDetached(ctx, d, Put, key, func() (any, error) { return nil, d.store.Put(ctx, key, body) })
	return err
}

func (d detached) Get(ctx context.Context, key string, offset, limit int64) ([]byte, error) {
	return runDetached(ctx, d, Get, key, func() ([]byte, error) { return d.store.Get(ctx, key, offset, limit) })
}

func (d detached) List(ctx context.Context, prefix, after string) ([]Object, error) {
	return runDetached(ctx, d, List, prefix, func() ([]Object, error) { return d.store.List(ctx, prefix, after) })
}

func (d detached) Delete(ctx context.Context, key string) error {
	_, err := runDetached(ctx, d, Delete, key, func() (any, error) { return nil, d.store.Delete(ctx, key) })
	return err
}
