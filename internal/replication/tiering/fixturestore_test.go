package tiering

import (
	"context"
	"math"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
)

// watchedStore counts what the nodes read and list, and fails the test if a manifest is written before its batches.
type watchedStore struct {
	*faultystore.Store
	t *testing.T
	// beforeBatches, unless nil, may delay or fail the write of a segment's batches. Manifests must then be written in order.
	beforeBatches func(context.Context, catalog.Segment) error
	before        atomic.Pointer[func(objstore.Request) error]
	// listings counts the listings of partitions, and listed the objects in them.
	listings, listed atomic.Int64

	mu   sync.Mutex
	gets map[string]int // By suffix.
}

func newWatchedStore(t *testing.T) *watchedStore {
	s := &watchedStore{Store: faultystore.New(1), t: t, gets: map[string]int{}}
	s.intercept(nil)
	return s
}

// intercept lets a function delay or fail each request of a node. nil ends that.
func (s *watchedStore) intercept(before func(objstore.Request) error) { s.before.Store(&before) }

func (s *watchedStore) send(ctx context.Context, q objstore.Request) (objstore.Response, error) {
	if before := *s.before.Load(); before != nil {
		if err := before(q); err != nil {
			return objstore.Response{}, err
		}
	}
	return q.Send(ctx)
}

func (s *watchedStore) Put(ctx context.Context, key string, body objstore.Body) error {
	switch segment, ok := segmentOf(key); {
	case ok && path.Ext(key) == ".log" && s.beforeBatches != nil:
		if err := s.beforeBatches(ctx, segment); err != nil {
			return err
		}
	case ok && path.Ext(key) == ".json":
		isEarly := s.beforeBatches != nil && len(s.Keys(path.Dir(key)+"/")) < int(segment.Base)
		if isEarly || len(s.Keys(path.Join(key, "../../segments", segment.Name()+".log"))) == 0 {
			s.t.Errorf("%s is written before its batches or an earlier manifest", key)
		}
	}
	return s.Store.Put(ctx, key, body)
}

func (s *watchedStore) Get(ctx context.Context, key string, offset, limit int64) ([]byte, error) {
	s.mu.Lock()
	s.gets[path.Ext(key)]++
	s.mu.Unlock()
	return s.Store.Get(ctx, key, offset, limit)
}

func (s *watchedStore) List(ctx context.Context, prefix, after string) ([]objstore.Object, error) {
	page, err := s.Store.List(ctx, prefix, after)
	if strings.HasPrefix(prefix, "v1/") {
		s.listings.Add(1)
		s.listed.Add(int64(len(page)))
	}
	return page, err
}

// takeGets returns the reads since the last call.
func (s *watchedStore) takeGets() (gets map[string]int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	gets, s.gets = s.gets, map[string]int{}
	return gets
}

func segmentOf(key string) (catalog.Segment, bool) {
	return catalog.ParseSegment(strings.TrimSuffix(path.Base(key), path.Ext(key)))
}

func (f *fixture) objects() remote.Partition {
	return remote.Partition{Store: f.store.Store, StorageID: f.topic.Tiering.StorageID}
}

// keys returns those of the segments' objects that have a suffix, in offset order.
func (f *fixture) keys(suffix string) []string {
	return f.keysIf(func(key string, _ catalog.Segment) bool { return strings.HasSuffix(key, suffix) })
}

func (f *fixture) keysIf(matches func(key string, s catalog.Segment) bool) []string {
	return slices.DeleteFunc(f.store.Keys(f.objects().Prefix()), func(key string) bool {
		s, isSegment := segmentOf(key)
		return !isSegment || !matches(key, s)
	})
}

// countStored returns how many of the keys have an object.
func (f *fixture) countStored(keys []string) int {
	return len(slices.DeleteFunc(f.store.Keys(""), func(key string) bool { return !slices.Contains(keys, key) }))
}

func (f *fixture) object(key string) []byte {
	b, err := f.store.Store.Get(f.t.Context(), key, 0, math.MaxInt32)
	f.OK(err)
	return b
}

func (f *fixture) put(key string, content []byte) {
	f.OK(f.store.Store.Put(f.t.Context(), key, objstore.Bytes(content)))
}

// take deletes objects, and returns a function that puts them back.
func (f *fixture) take(keys ...string) (putBack func()) {
	taken := map[string][]byte{}
	for _, key := range keys {
		taken[key] = f.object(key)
		f.OK(f.store.Delete(f.t.Context(), key))
	}
	return func() {
		for key, content := range taken {
			f.put(key, content)
		}
	}
}

// damage replaces an object's content, and returns a function that restores it.
func (f *fixture) damage(key string, change func([]byte) []byte) (restore func()) {
	changed := change(f.object(key))
	restore = f.take(key)
	f.put(key, changed)
	return restore
}

// expectStored checks that the store alone describes the whole log, and has no object that the log does not need.
func (f *fixture) expectStored() {
	f.t.Helper()
	v, err := f.objects().Inventory(f.t.Context())
	f.OK(err)
	l, err := f.objects().LineageOf(f.t.Context(), v)
	f.OK(err)
	if h := l.History; h.Start != f.partition.Start() || h.End != f.partition.End() || l.Chain.CoveredFrom(h.Start) != h.End {
		f.t.Errorf("the log has offsets %d to %d, but the store has %+v", f.partition.Start(), f.partition.End(), l)
	}
	hasOldMarker := slices.ContainsFunc(v.Catalog.Starts, func(m catalog.StartMarker) bool { return m.Offset < l.History.Start })
	if len(v.Incomplete)+len(v.Unknown)+len(v.Catalog.Aside) > 0 || hasOldMarker {
		f.t.Errorf("the store has needless objects: %+v", v)
	}
	resolved, err := f.objects().Resolve(f.t.Context(), v.Catalog, l.History)
	f.OK(err)
	for _, s := range resolved.Segments {
		one := resolved
		if one.Segments = []catalog.Segment{s}; len(one.Chain(l.History)) == 0 {
			f.t.Errorf("the segment %+v has no record of %+v", s, l.History)
		}
	}
}

func (f *fixture) expectUnchanged(what string, do func()) {
	f.t.Helper()
	synctest.Wait()
	before := f.store.Keys("")
	if do(); !slices.Equal(f.store.Keys(""), before) {
		f.t.Errorf("%s: the store has %q, and had %q", what, f.store.Keys(""), before)
	}
}

func (f *fixture) expectNoRequests(when string, do func()) {
	f.t.Helper()
	synctest.Wait()
	before := f.store.Requests()
	if do(); f.store.Requests() != before {
		f.t.Errorf("%s, the nodes have sent %d requests", when, f.store.Requests()-before)
	}
}
