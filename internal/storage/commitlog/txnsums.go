package commitlog

import (
	"cmp"
	"errors"
	"hash/crc32"
	"io/fs"
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// In Kafka's format a transaction index has no checksum, and one wrong entry exposes aborted records. The state
// therefore stores a checksum of each index, as of the last recovery point. An index that does not match its checksum is
// rebuilt from the batches.

// txnSum is the checksum of a segment's transaction index. A segment without entries has none.
type txnSum struct {
	Base model.Offset
	Sum  uint32
}

// abortedBelow returns the leading entries whose marker lies below an offset.
func abortedBelow(list []AbortedTxn, end model.Offset) []AbortedTxn {
	if n := slices.IndexFunc(list, func(t AbortedTxn) bool { return t.Last >= end }); n >= 0 {
		return list[:n:n]
	}
	return list
}

func (s *state) txnSum(base model.Offset) (sum uint32, ok bool) {
	if i := slices.IndexFunc(s.TxnSums, func(x txnSum) bool { return x.Base == base }); i >= 0 {
		return s.TxnSums[i].Sum, true
	}
	return 0, false
}

func (s *state) setTxnSum(base model.Offset, list []AbortedTxn) {
	s.TxnSums = slices.DeleteFunc(s.TxnSums, func(x txnSum) bool { return x.Base == base })
	if list = abortedBelow(list, s.TxnsEnd); len(list) > 0 {
		s.TxnSums = append(s.TxnSums, txnSum{base, crc32.Checksum(FormatAborted(list), castagnoli)})
	}
	slices.SortFunc(s.TxnSums, func(a, b txnSum) int { return cmp.Compare(a.Base, b.Base) })
}

// dropTxnSums drops the checksums of the segments that no longer exist.
func (s *state) dropTxnSums(sizes map[model.Offset]int64) {
	s.TxnSums = slices.DeleteFunc(s.TxnSums, func(x txnSum) bool {
		_, exists := sizes[x.Base]
		return !exists
	})
}

// checkedAborted parses a segment's transaction index, and reports whether it is intact.
func (s *state) checkedAborted(base model.Offset, b []byte) (list []AbortedTxn, intact bool) {
	list, err := ParseAborted(b)
	// The zeros of a lost page parse as entries. In valid entries, offsets increase and the marker follows the
	// transaction's first record.
	for i, t := range list {
		outOfOrder := i > 0 && t.Last <= list[i-1].Last
		if t.Last < base || t.First >= t.Last || outOfOrder {
			list, err = list[:i:i], errIndex
			break
		}
	}
	sum, _ := s.txnSum(base)
	if base < s.TxnsEnd && sum != crc32.Checksum(FormatAborted(abortedBelow(list, s.TxnsEnd)), castagnoli) {
		return nil, false
	}
	return list, err == nil && len(b)%txnWidth == 0
}

// unsummedTxns holds, by segment, the transaction indexes whose checksums the next recovery point must store.
type unsummedTxns map[*segment][]AbortedTxn

// collectUnsummedTxns writes the transaction indexes that were rebuilt in memory, and returns those whose checksum is
// out of date. The caller holds append.
func (l *Log) collectUnsummedTxns() (unsummedTxns, error) {
	var all unsummedTxns
	state := l.state.Load()
	for _, s := range l.mu.segments {
		l.mu.Lock()
		due := s.txnsUnsummed || s.hasTxns && s.base >= state.TxnsEnd && !s.swapping
		l.mu.Unlock()
		if !due {
			continue
		}
		list, err := l.abortedIn(s)
		if err == nil {
			err = l.flushAborted(s)
		}
		if err != nil {
			return nil, err
		}
		if all == nil {
			all = unsummedTxns{}
		}
		all[s] = list
	}
	return all, nil
}

// storeTxnSums records the checksums once the indexes are durable.
func (m *PendingRecoveryPoint) storeTxnSums() error {
	l := m.log
	if len(m.txns) == 0 {
		return nil
	}
	sizes, current := l.segmentSizes(), false
	err := l.updateState(func(state *state) {
		// Store nothing if the log was truncated since BeginRecoveryPoint. Check the state, because a truncation is
		// recorded there before l.mu.generation changes.
		if n := len(state.Truncations); n > 0 && state.Truncations[n-1].Generation > m.recoveryPoint.Generation {
			return
		}
		state.TxnsEnd, current = m.recoveryPoint.Offset, true
		state.dropTxnSums(sizes)
		for s, list := range m.txns {
			if !l.isGone(s) {
				state.setTxnSum(s.base, list)
			}
		}
	})
	if err != nil || !current {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for s, list := range m.txns {
		s.txnsUnsummed = !slices.Equal(list, s.aborted)
	}
	return nil
}

// lowerTxnsEnd lowers the state's TxnsEnd to an offset within s, before recovery removes the later entries of that
// segment's transaction index. The checksum may cover those entries, because the state can be newer than the caller's
// recovery point. After another crash, the shortened index would then fail its checksum.
//
// A failure is ignored, because it only costs a rebuild of the index, and a full disk must not stop the recovery.
func (o *opener) lowerTxnsEnd(s *segment, list []AbortedTxn, end model.Offset) {
	o.updateState(func(state *state) {
		if len(abortedBelow(list, end)) < len(abortedBelow(list, state.TxnsEnd)) {
			state.TxnsEnd = end
			state.setTxnSum(s.base, list)
		}
	})
}

// rebuildAborted derives the entries of a segment's transaction index by following the transactions from the start of
// the log. Damage in the log can hide a marker, so rebuildAborted returns ErrDamaged if it finds any.
func (l *Log) rebuildAborted(target *segment) ([]AbortedTxn, error) {
	l.mu.Lock()
	segments, generation := l.mu.segments, l.mu.generation
	l.mu.Unlock()
	txns, err := newTxnTracker(l, segments[0].base, segments[0].base)
	if err != nil {
		return nil, err
	}
	for _, s := range segments {
		if txns.markers = nil; s.base > target.base {
			break
		}
		if err := l.followTxns(s, txns); err != nil {
			return nil, err
		}
		if s != target {
			continue
		}
		if !txns.knowsStartOf(txns.markers) {
			if l.isGone(segments[0]) {
				break
			}
			return nil, l.markSuspect(s, l.fail(errTxnStart))
		}
		var list []AbortedTxn
		for _, m := range txns.markers {
			if m.entry.First != model.NoOffset {
				list = append(list, m.entry)
			}
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.mu.generation == generation && !target.gone {
			return list, nil
		}
		break
	}
	return nil, errGone
}

func (l *Log) followTxns(s *segment, txns *txnTracker) error {
	var readErr error
	holes, err := l.walkIntact(s, func(c *batchChecker, position, size int64) bool {
		readErr = txns.add(c, position, size)
		return readErr == nil
	})
	if err = cmp.Or(err, readErr); err == nil && len(holes) > 0 {
		return l.markSuspect(s, holes[0].Err)
	}
	if errors.Is(err, fs.ErrNotExist) || isDamage(err) {
		return l.markSuspect(s, err)
	}
	return err
}
