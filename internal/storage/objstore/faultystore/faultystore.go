// Package faultystore is an object store in memory for tests and simulations. It fails in the ways that real stores
// do, and uses only timers, so it works in virtual time.
package faultystore

import (
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
)

// The errors of injected faults.
var (
	ErrDown      = errors.New("faultystore: connection refused")
	ErrThrottled = errors.New("faultystore: SlowDown")
	ErrLost      = errors.New("faultystore: connection reset")
)

// Faults say how the store misbehaves. The probabilities apply to each request.
type Faults struct {
	// Down fails every request at once. Hang makes every request wait until its context ends.
	Down, Hang bool
	// Latency delays every request, and Jitter adds a random delay up to that long.
	Latency, Jitter time.Duration
	// Throttle is the probability that a request is rejected, and Lose that it takes effect and then fails.
	Throttle, Lose float64
	// Late is the probability that a Put or Delete fails and takes effect up to LateBy later.
	Late   float64
	LateBy time.Duration
	// Corrupt is the probability that a bit of the content changes on its way to or from the store.
	Corrupt float64
}

// Store implements [objstore.Store].
type Store struct {
	mu       sync.Mutex
	rng      *rand.Rand
	faults   Faults
	objects  map[string][]byte
	late     []lateWrite
	requests int
}

type lateWrite struct {
	at    time.Time
	apply func()
}

// New returns an empty store without faults.
func New(seed uint64) *Store {
	return &Store{rng: rand.New(rand.NewPCG(seed, 29)), objects: map[string][]byte{}}
}

// SetFaults applies to the requests that begin from now on. Late writes that are pending still take effect.
func (s *Store) SetFaults(f Faults) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = f
}

// Requests returns the number of requests so far.
func (s *Store) Requests() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests
}

// Keys returns the sorted keys that start with prefix, regardless of faults.
func (s *Store) Keys(prefix string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.applyLateLocked()
	return s.keysLocked(prefix, "")
}

func (s *Store) keysLocked(prefix, after string) (keys []string) {
	for key := range s.objects {
		if strings.HasPrefix(key, prefix) && key > after {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

func (s *Store) applyLateLocked() {
	now := time.Now()
	s.late = slices.DeleteFunc(s.late, func(w lateWrite) bool {
		if w.at.After(now) {
			return false
		}
		w.apply()
		return true
	})
}

// request injects the faults around do, which runs under the lock.
func (s *Store) request(ctx context.Context, isWrite bool, do func(corrupt func([]byte)) error) error {
	s.mu.Lock()
	s.requests++
	f := s.faults
	delay := f.Latency + time.Duration(s.rng.Int64N(int64(f.Jitter)+1))
	s.mu.Unlock()
	if f.Hang {
		<-ctx.Done()
	} else if delay > 0 {
		backoff.Sleep(ctx, delay)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.applyLateLocked()
	corrupt := func(b []byte) {
		if len(b) > 0 && s.rng.Float64() < f.Corrupt {
			b[s.rng.IntN(len(b))] ^= 1 << s.rng.IntN(8)
		}
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case f.Down:
		return ErrDown
	case s.rng.Float64() < f.Throttle:
		return ErrThrottled
	case isWrite && s.rng.Float64() < f.Late:
		at := time.Now().Add(time.Duration(s.rng.Int64N(int64(f.LateBy) + 1)))
		s.late = append(s.late, lateWrite{at, func() { _ = do(corrupt) }}) // The caller already has its error.
		return ErrLost
	}
	err := do(corrupt)
	if s.rng.Float64() < f.Lose {
		return ErrLost
	}
	return err
}

// Put implements [objstore.Store].
func (s *Store) Put(ctx context.Context, key string, body objstore.Body) error {
	b := make([]byte, body.Size)
	if _, err := io.ReadFull(body.Reader(), b); err != nil {
		return err
	}
	return s.request(ctx, true, func(corrupt func([]byte)) error {
		if corrupt(b); md5.Sum(b) != body.MD5 {
			return objstore.ErrChecksum
		}
		s.objects[key] = b
		return nil
	})
}

// Get implements [objstore.Store].
func (s *Store) Get(ctx context.Context, key string, offset, limit int64) (b []byte, err error) {
	err = s.request(ctx, false, func(corrupt func([]byte)) error {
		whole, ok := s.objects[key]
		if !ok {
			return fmt.Errorf("get %q: %w", key, objstore.ErrNotFound)
		}
		size := int64(len(whole))
		b = slices.Clone(whole[min(offset, size):min(offset+limit, size)])
		corrupt(b)
		return nil
	})
	return b, err
}

// List implements [objstore.Store].
func (s *Store) List(ctx context.Context, prefix, after string) (page []objstore.Object, err error) {
	err = s.request(ctx, false, func(func([]byte)) error {
		keys := s.keysLocked(prefix, after)
		for _, key := range keys[:min(len(keys), objstore.PageSize)] {
			page = append(page, objstore.Object{Key: key, Size: int64(len(s.objects[key]))})
		}
		return nil
	})
	return page, err
}

// Delete implements [objstore.Store].
func (s *Store) Delete(ctx context.Context, key string) error {
	return s.request(ctx, true, func(func([]byte)) error {
		delete(s.objects, key)
		return nil
	})
}
