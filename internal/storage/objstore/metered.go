package objstore

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// Operation is a kind of request.
type Operation int

// The operations of a [Store]. Operations is their number.
const (
	Put Operation = iota
	Get
	List
	Delete
	Operations
)

// String returns the operation's name in lower case.
func (o Operation) String() string { return [...]string{"put", "get", "list", "delete"}[o] }

// Counters count the requests to a store.
type Counters struct {
	// Requests includes the failed requests. Errors excludes ErrNotFound and requests that the caller canceled.
	Requests, Errors [Operations]atomic.Uint64
	// PutBytes and GetBytes count the content of successful requests.
	PutBytes, GetBytes atomic.Uint64
}

// A request times out after requestTimeout plus the time that its bytes take at minBytesPerSecond, so that a
// connection that hangs does not occupy its caller forever.
const (
	requestTimeout    = 30 * time.Second
	minBytesPerSecond = 256 << 10
	// maxTimedGet caps the bytes that extend the timeout of a Get, whose limit may far exceed the object's size.
	maxTimedGet = 32 << 20
)

// metered counts the requests to a store and limits their duration.
type metered struct {
	store    Store
	counters *Counters
}

// Meter returns a store that passes requests to s with a timeout, and counts them in c.
func Meter(s Store, c *Counters) Store { return metered{s, c} }

func (m metered) do(ctx context.Context, o Operation, bytes int64, request func(context.Context) error) error {
	timed, cancel := context.WithTimeout(ctx, requestTimeout+time.Duration(bytes/minBytesPerSecond)*time.Second)
	defer cancel()
	m.counters.Requests[o].Add(1)
	err := request(timed)
	if err != nil && ctx.Err() == nil && !errors.Is(err, ErrNotFound) {
		m.counters.Errors[o].Add(1)
	}
	return err
}

func (m metered) Put(ctx context.Context, key string, body Body) error {
	err := m.do(ctx, Put, body.Size, func(ctx context.Context) error { return m.store.Put(ctx, key, body) })
	if err == nil {
		m.counters.PutBytes.Add(uint64(body.Size))
	}
	return err
}

func (m metered) Get(ctx context.Context, key string, offset, limit int64) (b []byte, err error) {
	err = m.do(ctx, Get, min(limit, maxTimedGet), func(ctx context.Context) (err error) {
		b, err = m.store.Get(ctx, key, offset, limit)
		return err
	})
	if err == nil {
		m.counters.GetBytes.Add(uint64(len(b)))
	}
	return b, err
}

func (m metered) List(ctx context.Context, prefix, after string) (page []Object, err error) {
	err = m.do(ctx, List, 0, func(ctx context.Context) (err error) {
		page, err = m.store.List(ctx, prefix, after)
		return err
	})
	return page, err
}

func (m metered) Delete(ctx context.Context, key string) error {
	return m.do(ctx, Delete, 0, func(ctx context.Context) error { return m.store.Delete(ctx, key) })
}
