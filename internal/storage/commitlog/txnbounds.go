package commitlog

import (
	"math"

	"github.com/barnabas-log/barnabas/model"
)

// txnBounds stand in for a transaction index. While one transaction hangs, all entries get the same last stable offset, so a
// lookup in that range cannot stop before the transaction's end. It must neither read nor hold all the indexes in between.
type txnBounds struct {
	changes                 int // They apply while the segment's txnChanges has this value.
	minFirst, maxLastStable model.Offset
}

// abortedBefore is abortedIn for a lookup up to an offset. It may return no entries if that would neither use one nor stop at one.
func (l *Log) abortedBefore(s *segment, upper model.Offset) ([]AbortedTxn, error) {
	l.mu.Lock()
	bounds, changes, isActive := s.txnBounds, s.txnChanges, s == l.active()
	l.mu.Unlock()
	if isActive || s.base < upper {
		return l.abortedIn(s)
	}
	if bounds == nil || bounds.changes != changes {
		list, err := l.abortedIn(s)
		if err != nil {
			return nil, err
		}
		bounds = boundsOf(list, changes)
		l.mu.Lock()
		s.txnBounds = bounds
		l.mu.Unlock()
		if bounds.exclude(upper) {
			l.uncacheAborted(s)
		}
	}
	if bounds.exclude(upper) {
		return nil, nil
	}
	return l.abortedIn(s)
}

func boundsOf(list []AbortedTxn, changes int) *txnBounds {
	b := &txnBounds{changes: changes, minFirst: math.MaxInt64}
	for _, t := range list {
		b.minFirst, b.maxLastStable = min(b.minFirst, t.First), max(b.maxLastStable, t.LastStable)
	}
	return b
}

func (b *txnBounds) exclude(upper model.Offset) bool {
	return b.maxLastStable < upper && upper <= b.minFirst
}
