package coordinator

import (
	"errors"
	"testing"
	"time"
)

// Shards share one limit, a fifth of which is reserved for existing entries. A shard's share is released when it
// ends.
func TestMemoryBudgetIsSharedByShards(t *testing.T) {
	m := NewMemory(1000)
	a, b := m.Share(), m.Share()
	a.Add(500)
	b.Add(200)
	f := func(s *Share, bytes int, known, want bool) {
		t.Helper()
		if got := s.Fits(bytes, known); got != want {
			t.Errorf("%d more, known %v: %v", bytes, known, got)
		}
	}
	f(a, 100, false, true)
	f(a, 101, false, false)
	f(b, 101, true, true)
	f(b, 300, true, true)
	f(b, 301, true, false)
	f(b, -1, false, true)
	b.Add(1000) // Loading a log ignores the limit.
	f(a, 0, false, true)
	f(a, 1, true, false)
	if m.Held() != 1700 || m.Rejections() != 3 || m.Limit() != 1000 {
		t.Errorf("%d held, %d refused", m.Held(), m.Rejections())
	}
	b.Release()
	b.Release()
	f(b, 300, false, true)
	if m.Held() != 500 {
		t.Errorf("%d held", m.Held())
	}
	var none *Share
	none.Add(5)
	none.Release()
	f(none, 1<<40, false, true)
	f(NewMemory(0).Share(), 1<<40, false, true)
}

func TestTransactionalIDsDoNotLockOutGroups(t *testing.T) {
	m := NewMemory(1000)
	ids, groups := m.Share().ForTransactionalIDs(), m.Share()
	fill := func(s *Share, want int) {
		t.Helper()
		n := 0
		for ; s.Fits(10, false); n += 10 {
			s.Add(10)
		}
		if n != want {
			t.Fatalf("%d bytes were admitted, want %d", n, want)
		}
	}
	groups.Add(200)
	fill(ids, 600)
	fill(groups, 100)
	groups.Add(-100)

	adopted := m.Share().ForTransactionalIDs() // Another node has failed.
	adopted.Add(400)
	adopted.loaded()
	fill(ids, 0)
	fill(groups, 100)

	adopted.Release()
	groups.Add(-100)
	fill(groups, 100)
}

// largeInput is an input that takes memory while it is queued. The machine ignores it.
type largeInput struct{ bytes int }

func (l largeInput) HeldBytes() int { return l.bytes }

// The memory of queued inputs is limited across all shards, and is released when they are handled, rejected or
// dropped.
func TestQueuedBytesAreBounded(t *testing.T) {
	all := NewMemory(200 << 20) // A quarter of it may be queued.
	log := &memoryLog{}
	r := NewRuntime(Options{New: newSumMachine, Now: time.Now, MaxBatch: 1 << 10, Memory: all})
	one, two := newShard(r, 0, 0, log), newShard(r, 1, 0, log)
	for _, s := range []*shard{one, two} {
		if err := s.load(); err != nil {
			t.Fatal(err)
		}
	}
	f := func(s *shard, in any, want error) {
		t.Helper()
		if err := s.submit(in, func(any, error) {}); !errors.Is(err, want) {
			t.Fatalf("%+v: %v, want %v", in, err, want)
		}
	}
	f(one, largeInput{300 << 20}, nil) // An input is always accepted if nothing else is queued.
	f(two, largeInput{1}, ErrUnavailable)
	f(two, readInput{"k"}, nil)
	if err := one.processQueue(); err != nil {
		t.Fatal(err)
	}
	f(one, largeInput{30 << 20}, nil)
	f(two, largeInput{20 << 20}, nil)
	f(two, largeInput{1 << 20}, ErrUnavailable)
	two.fail(errors.New("a full disk"))
	f(one, largeInput{20 << 20}, nil)
	one.finish()
	if n := all.queued.Load(); n != 0 {
		t.Errorf("%d bytes are still counted as queued", n)
	}
}
