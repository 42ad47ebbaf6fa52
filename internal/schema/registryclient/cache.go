package registryclient

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/remedy"
	"github.com/barnabas-log/barnabas/internal/lib/syncmap"
)

// maxUnknown limits the unknown IDs in a cache, because any record can name one.
const maxUnknown = 10_000

// Cache holds what the registry has confirmed, so the registry's size bounds it. Callers with the same key share one lookup, and do
// not wait for those of other keys.
type Cache[K comparable, V any] struct {
	entries    syncmap.Map
	unknown    atomic.Int32 // It counts the unknown IDs since they were last removed.
	unknownTTL time.Duration
}

// NewCache returns a cache that remembers [ErrUnknown] for unknownTTL, and no other error.
func NewCache[K comparable, V any](unknownTTL time.Duration) *Cache[K, V] {
	return &Cache[K, V]{unknownTTL: unknownTTL}
}

type entry[V any] struct {
	loaded  chan struct{}
	value   V
	err     error
	isFinal bool      // It is false if only the loader's context has ended.
	expires time.Time // It is zero unless the ID is unknown.
}

func (e *entry[V]) isLoaded() bool {
	select {
	case <-e.loaded:
		return true
	default:
		return false
	}
}

// Has reports whether the cache has a value for a key.
func (c *Cache[K, V]) Has(key K) bool {
	found, _ := c.entries.Load(key)
	e, ok := found.(*entry[V])
	return ok && e.isLoaded() && e.err == nil
}

// Get returns the value of a key, and calls load if the cache lacks it.
func (c *Cache[K, V]) Get(ctx context.Context, key K, load func(context.Context, K) (V, error)) (none V, _ error) {
	for {
		found, ok := c.entries.Load(key)
		if !ok {
			found, ok = c.entries.LoadOrStore(key, &entry[V]{loaded: make(chan struct{})})
		}
		e := found.(*entry[V])
		if !ok {
			c.fill(ctx, key, e, load)
			return e.value, e.err
		}
		if !e.isLoaded() { // A cached entry does not depend on the context.
			select {
			case <-e.loaded:
			case <-ctx.Done():
				return none, remedy.Wait.Mark(context.Cause(ctx))
			}
		}
		if !e.expires.IsZero() && !time.Now().Before(e.expires) {
			c.entries.CompareAndDelete(key, e)
		} else if e.isFinal {
			return e.value, e.err
		}
	}
}

func (c *Cache[K, V]) fill(ctx context.Context, key K, e *entry[V], load func(context.Context, K) (V, error)) {
	defer close(e.loaded)
	e.value, e.err = load(ctx, key)
	e.isFinal = e.err == nil || ctx.Err() == nil
	switch {
	case e.err == nil:
	case errors.Is(e.err, ErrUnknown) && e.isFinal:
		e.expires = time.Now().Add(c.unknownTTL)
		if c.unknown.Add(1) > maxUnknown {
			c.removeUnknown()
		}
	default:
		c.entries.Delete(key)
	}
}

func (c *Cache[K, V]) removeUnknown() {
	c.unknown.Store(0)
	for key, found := range c.entries.Range {
		if e := found.(*entry[V]); e.isLoaded() && e.err != nil {
			c.entries.CompareAndDelete(key, e)
		}
	}
}
