package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

func indexError(s *segment, suffix string) error {
	return fmt.Errorf("%s: %w", FileName(s.base, suffix), errIndex)
}

// indexScrub compares the offset index and the time index with the batches of a segment.
type indexScrub struct {
	// offsets and times are the entries that no batch has matched yet.
	offsets []IndexEntry
	times   []TimeEntry
	// last is the previous offset index entry. lastTime is the timestamp of the previous time index entry.
	last              IndexEntry
	lastTime, maxTime int64
	// maxTimeBeforeLast is the greatest timestamp before the batch that last points to.
	maxTimeBeforeLast int64
	// entriesAfterMaxTime counts the offset index entries since maxTime last rose.
	entriesAfterMaxTime int
	// wrong is the file name suffix of an index that has a wrong entry, or "".
	wrong string
}

func (i *indexScrub) load(x *segmentScrub) (err error) {
	i.last.Offset, i.lastTime, i.maxTime = model.NoOffset, record.NoTimestamp, record.NoTimestamp
	i.offsets, i.times, i.wrong, err = x.log.readIndexes(x.segment)
	return err
}

func (i *indexScrub) batch(pos int64, b record.Batch) {
	for ; len(i.offsets) > 0 && i.offsets[0].Position <= pos; i.offsets = i.offsets[1:] {
		// If one append has several batches, Kafka's index entry has the last offset of the whole append.
		e := i.offsets[0]
		if e.Position < pos || e.Offset < b.LastOffset() || i.last.Offset >= b.BaseOffset() {
			i.wrong = indexSuffix
		}
		i.last, i.maxTimeBeforeLast = e, i.maxTime
		i.entriesAfterMaxTime++
	}
	before := i.maxTime
	if b.MaxTimestamp() > before {
		i.maxTime, i.entriesAfterMaxTime = b.MaxTimestamp(), 0
	}
	for ; len(i.times) > 0 && i.times[0].Offset <= b.LastOffset(); i.times = i.times[1:] {
		e := i.times[0]
		tooLow := e.Timestamp < before || e.Offset == b.LastOffset() && e.Timestamp < i.maxTime
		if tooLow || e.Timestamp > i.maxTime || e.Timestamp <= i.lastTime {
			i.wrong = timeSuffix
		}
		i.lastTime = e.Timestamp
	}
}

// finish returns the reason if an index is wrong. The indexes of the active segment may
// have entries for batches that were appended during the scrub.
func (i *indexScrub) finish(x *segmentScrub) error {
	x.log.mu.Lock()
	grown := x.segment.size > x.size
	// Appends continue from the active segment's greatest timestamp, so only a repair can replace a wrong guess.
	hasWrongGuess := !x.sealed && x.segment.timesKnown && x.segment.timesGuessed && x.segment.maxTime != i.maxTime
	x.log.mu.Unlock()
	switch {
	case !grown && (len(i.offsets) > 0 || i.last.Offset >= x.end):
		i.wrong = indexSuffix
	case !grown && (len(i.times) > 0 || hasWrongGuess):
		i.wrong = timeSuffix
	case x.sealed && i.lastTime > 0 && i.lastTime < i.maxTimeBeforeLast: // Retention relies on the last entry.
		i.wrong = timeSuffix
	}
	if i.wrong == "" {
		return nil
	}
	return indexError(x.segment, i.wrong)
}

// txnScrub compares the abort markers of a log with its transaction indexes. A nil *txnScrub checks nothing.
type txnScrub struct {
	*txnTracker
	// segments are the segments read so far.
	segments []*segment
	// matched counts the leading entries of the current segment's index that are right, and whose markers were dropped.
	// lacksStart is set if the tracker did not know where one of their transactions began.
	matched    int
	lacksStart bool
}

func newTxnScrub(l *Log) *txnScrub {
	t, err := newTxnTracker(l, l.firstBase(), l.Start())
	if err != nil {
		return nil // No correct index could be derived. The checksums still protect the readers.
	}
	return &txnScrub{txnTracker: t}
}

// batch passes the batch that the scrub has just verified to the transaction tracker.
func (t *txnScrub) batch(x *segmentScrub, pos, size int64) error {
	if t == nil {
		return nil
	}
	before := len(t.markers)
	err := t.add(&x.checker, pos, size)
	if before < txnChunk && len(t.markers) == txnChunk {
		t.dropMatched(x)
	}
	return err
}

// dropMatched drops the leading markers that agree with the index, so that an intact segment needs little memory. It leaves
// errors and differences to finish.
func (t *txnScrub) dropMatched(x *segmentScrub) {
	stored, _, _ := x.log.readAbortedEntries(x.segment, t.matched, len(t.markers))
	n := 0
	for _, m := range t.markers {
		if len(stored) > 0 && stored[0].Last == m.Last && m.allows(stored[0]) {
			stored, t.matched = stored[1:], t.matched+1
		} else if m.entry.First != model.NoOffset {
			break
		}
		n++
	}
	t.lacksStart = t.lacksStart || !t.knowsStartOf(t.markers[:n])
	t.markers = slices.Delete(t.markers, 0, n)
}

// finish returns the correct entries if the segment's transaction index is wrong. In that case the result is never
// nil.
func (t *txnScrub) finish(x *segmentScrub) ([]AbortedTxn, error) {
	if t == nil {
		return nil, nil
	}
	l, markers, matched, lacksStart := x.log, t.markers, t.matched, t.lacksStart
	t.markers, t.matched, t.lacksStart, t.segments = nil, 0, false, append(t.segments, x.segment)
	stored, _, err := l.readAbortedEntries(x.segment, matched, math.MaxInt)
	if unlessDamage(err) != nil && !errors.Is(err, errTxnVersion) {
		return nil, err
	}
	byMarker := map[model.Offset]AbortedTxn{}
	for _, e := range slices.Backward(stored) {
		byMarker[e.Last] = e
	}
	wrong, correct := err != nil, []AbortedTxn{}
	for _, m := range markers {
		switch e, found := byMarker[m.Last]; {
		case found && m.allows(e):
			correct = append(correct, e)
		case m.First != model.NoOffset:
			// The entry of a marker that was just appended may not be written yet.
			wrong = wrong || x.sealed || m.Last < l.state.Load().TxnsEnd
			correct = append(correct, m.entry)
		case m.entry.First != model.NoOffset:
			correct = append(correct, m.entry)
		}
	}
	for _, e := range stored {
		i, found := findMarker(correct, e.Last)
		wrong = wrong || (x.sealed || e.Last < x.end) && (!found || correct[i] != e)
	}
	if !wrong || !t.isCurrent(x) {
		return nil, nil
	}
	if lacksStart || !t.knowsStartOf(markers) {
		return nil, l.markSuspect(x.segment, l.fail(errTxnStart))
	}
	if matched == 0 {
		return correct, nil
	}
	leading, _, err := l.readAbortedEntries(x.segment, 0, matched)
	if err != nil || len(leading) < matched {
		return nil, cmp.Or(err, ErrChanged)
	}
	return append(leading, correct...), nil
}

// allows reports whether e is a correct index entry for the marker: it makes consumers skip exactly the aborted records.
func (m abortMarker) allows(e AbortedTxn) bool {
	return e.ProducerID == m.ProducerID && e.First >= m.notBefore && e.First < m.Last && e.LastStable <= m.LastStable &&
		(m.First == model.NoOffset || e.First <= m.First)
}

// isCurrent reports whether the batches that t has seen are still in the log unchanged.
func (t *txnScrub) isCurrent(x *segmentScrub) bool {
	l := x.log
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.start == t.start && !slices.ContainsFunc(t.segments, func(s *segment) bool { return s.gone || s.swapping })
}
