package partition

import (
	"slices"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/model"
)

// Waker is somebody who waits. Wake may be called more often than needed, and
// late; it must not block.
type Waker interface{ Wake() }

// commitWait waits for the commit point to reach an offset.
type commitWait struct {
	end model.Offset
	who Waker
}

// Need counts down the bytes that a fetch of several partitions still lacks.
// It wakes its fetch when they have come, or when something happened that
// needs a look.
type Need struct {
	who       Waker
	bytes     atomic.Int64
	isolation Isolation // How far the fetch may see.
}

// NewNeed returns a need of so many bytes, over all partitions it waits at.
func NewNeed(who Waker, bytes int64, i Isolation) *Need {
	n := &Need{who: who, isolation: i}
	n.bytes.Store(bytes)
	return n
}

// take counts bytes that have become readable.
func (n *Need) take(bytes int64) bool { return n.bytes.Add(-bytes) <= 0 }

// waiters are those who wait at one partition. All methods are called under
// the partition's lock and return whom to wake after it.
type waiters struct {
	commits []commitWait // By end, as the appends came.
	reads   []*Need
	copies  []*Need // Of followers.
}

// ledger knows how many bytes there are up to which offset.
type ledger []ledgerEntry

type ledgerEntry struct {
	end   model.Offset
	bytes int64
}

// maxLedger bounds a ledger: beyond, appends are counted as one. They are many only
// while a disk or a follower hangs.
const maxLedger = 256

func (l *ledger) add(end model.Offset, bytes int64) {
	if n := len(*l); n == maxLedger {
		(*l)[n-1] = ledgerEntry{end, (*l)[n-1].bytes + bytes}
		return
	}
	*l = append(*l, ledgerEntry{end, bytes})
}

// take forgets what ends at or before an offset, and returns its bytes.
func (l *ledger) take(to model.Offset) (bytes int64) {
	n := 0
	for ; n < len(*l) && (*l)[n].end <= to; n++ {
		bytes += (*l)[n].bytes
	}
	*l = slices.Delete(*l, 0, n)
	return bytes
}

// woken collects wakers while the lock is held. Its array is enough for the
// usual case without a heap allocation.
type woken struct {
	list  []Waker
	array [4]Waker
	then  func() // Nil, or what else waits for the lock: seldom.
}

func (w *woken) add(who Waker) {
	if w.list == nil {
		w.list = w.array[:0]
	}
	w.list = append(w.list, who)
}

// wake calls them all; the lock has been given back.
func (w *woken) wake() {
	for _, who := range w.list {
		who.Wake()
	}
	if w.then != nil {
		w.then()
	}
}

// committed releases those who waited for what is committed now.
func (s *waiters) committed(to model.Offset, w *woken) {
	n := 0
	for n < len(s.commits) && s.commits[n].end <= to {
		w.add(s.commits[n].who)
		n++
	}
	if n > 0 {
		rest := copy(s.commits, s.commits[n:])
		clear(s.commits[rest:])
		s.commits = s.commits[:rest]
	}
}

// stableGain is what readers of committed transactions gain when others do.
type stableGain int8

const (
	gainNone  stableGain = iota
	gainSame             // The same bytes.
	gainOther            // Something; how much is not known.
)

// readable tells readers of bytes that have become visible, and those of
// committed transactions of what became visible to them.
func (s *waiters) readable(bytes int64, stable stableGain, w *woken) {
	s.reads = slices.DeleteFunc(s.reads, func(n *Need) bool {
		if n.isolation == Committed && stable == gainNone {
			return false
		}
		if !(n.isolation == Committed && stable == gainOther) && !n.take(bytes) {
			return false
		}
		w.add(n.who)
		return true
	})
}

// appended tells followers of bytes that they can copy.
func (s *waiters) appended(bytes int64, w *woken) {
	if len(s.copies) == 0 {
		return
	}
	s.copies = slices.DeleteFunc(s.copies, func(n *Need) bool {
		if !n.take(bytes) {
			return false
		}
		w.add(n.who)
		return true
	})
}

func (s *waiters) noCopies(w *woken) {
	for _, n := range s.copies {
		w.add(n.who)
	}
	s.copies = nil
}

// everybody releases all, because the partition is no longer what it was.
func (s *waiters) everybody(w *woken) {
	for _, c := range s.commits {
		w.add(c.who)
	}
	s.commits = nil
	s.noReaders(w)
}

// noReaders releases those who wait for data.
func (s *waiters) noReaders(w *woken) {
	s.noCopies(w)
	for _, n := range s.reads {
		w.add(n.who)
	}
	s.reads = nil
}

func (s *waiters) forgetCommit(who Waker) {
	s.commits = slices.DeleteFunc(s.commits, func(c commitWait) bool { return c.who == who })
}

func (s *waiters) awaitRead(n *Need) {
	if n.isolation == Everything {
		s.copies = append(s.copies, n)
	} else {
		s.reads = append(s.reads, n)
	}
}

func (s *waiters) forgetRead(n *Need) {
	same := func(m *Need) bool { return m == n }
	s.reads, s.copies = slices.DeleteFunc(s.reads, same), slices.DeleteFunc(s.copies, same)
}
