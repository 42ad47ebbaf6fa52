package partition

import (
	"slices"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/model"
)

// Waker is a waiting request. Wake may be called spuriously or late, and must not block.
type Waker interface{ Wake() }

// commitWait waits for the high watermark to reach an offset.
type commitWait struct {
	end model.Offset
	who Waker
}

// Need counts down the bytes that a multi-partition fetch still needs. It wakes the fetch when they have arrived or
// when a partition's state changes.
type Need struct {
	who       Waker
	bytes     atomic.Int64
	isolation Isolation // How far the fetch may see.
}

// NewNeed returns a Need for the given number of bytes, summed over all partitions it waits on.
func NewNeed(who Waker, bytes int64, i Isolation) *Need {
	n := &Need{who: who, isolation: i}
	n.bytes.Store(bytes)
	return n
}

// take counts bytes that have become readable.
func (n *Need) take(bytes int64) bool { return n.bytes.Add(-bytes) <= 0 }

// waiters holds the requests that wait on one partition. Its methods run under the partition's lock and collect the
// wakers to call after unlocking.
type waiters struct {
	commits []commitWait // Sorted by end offset.
	reads   []*Need
	copies  []*Need // Follower fetches.
}

// ledger records the size and end offset of each append.
type ledger []ledgerEntry

type ledgerEntry struct {
	end   model.Offset
	bytes int64
}

// maxLedger limits the length of a ledger; further appends are merged into the last entry. It is reached only while
// a disk or a follower hangs.
const maxLedger = 256

func (l *ledger) add(end model.Offset, bytes int64) {
	if n := len(*l); n == maxLedger {
		(*l)[n-1] = ledgerEntry{end, (*l)[n-1].bytes + bytes}
		return
	}
	*l = append(*l, ledgerEntry{end, bytes})
}

// take removes the entries that end at or before an offset and returns their total size.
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
	then  func() // Optional callback to run after unlocking; rarely set.
}

func (w *woken) add(who Waker) {
	if w.list == nil {
		w.list = w.array[:0]
	}
	w.list = append(w.list, who)
}

// wake calls the collected wakers. The lock must have been released.
func (w *woken) wake() {
	for _, who := range w.list {
		who.Wake()
	}
	if w.then != nil {
		w.then()
	}
}

// committed releases the waiters whose offsets are now committed.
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

// stableGain describes what read_committed fetches gain when the high watermark rises.
type stableGain int8

const (
	gainNone  stableGain = iota
	gainSame             // The same bytes.
	gainOther            // An unknown amount.
)

// readable credits newly visible bytes to waiting consumer fetches. stable determines what read_committed fetches
// gain.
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

// appended credits appended bytes to waiting follower fetches.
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

// everybody releases all waiters after a change of the partition's state.
func (s *waiters) everybody(w *woken) {
	for _, c := range s.commits {
		w.add(c.who)
	}
	s.commits = nil
	s.noReaders(w)
}

// noReaders releases all waiting consumer and follower fetches.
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
