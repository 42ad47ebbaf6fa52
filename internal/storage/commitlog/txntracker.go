package commitlog

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// txnTracker follows the transactions of a log from its first segment on.
type txnTracker struct {
	start model.Offset // Records below this offset are ignored.
	// open maps each producer to the first offset of its open transaction. ended maps each producer to the offset of its
	// last marker.
	open, ended map[model.ProducerID]model.Offset
	// evicted is like open, for the transactions that began in remote storage.
	evicted map[model.ProducerID]model.Offset
	// markers are the abort markers since the caller last cleared them.
	markers []abortMarker
}

// abortMarker is an abort marker, with the index entry that the batches before it imply.
// First is model.NoOffset if compaction or retention has removed the transaction's records.
type abortMarker struct {
	AbortedTxn
	// notBefore is the lowest offset at which the transaction can have started.
	notBefore model.Offset
	// entry is what a rebuilt index gets. It also covers evicted records.
	entry AbortedTxn
}

// newTxnTracker returns a tracker for a log whose first segment begins at base.
func newTxnTracker(l *Log, base, start model.Offset) (*txnTracker, error) {
	t := &txnTracker{start: start, open: map[model.ProducerID]model.Offset{}, ended: map[model.ProducerID]model.Offset{}}
	if r := l.state.Load().Remote; r == nil || r.Start >= base || l.opts.OpenTxns == nil {
		return t, nil
	}
	snapshot, err := l.readSnapshot(base)
	if errors.Is(err, fs.ErrNotExist) {
		return t, nil // The segment was rolled while there were no producers.
	} else if err != nil {
		return nil, err
	}
	if t.evicted, err = l.opts.OpenTxns(snapshot); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrDamaged, FileName(base, snapshotSuffix), err)
	}
	return t, nil
}

// add takes the batch that c has just verified.
func (t *txnTracker) add(c *batchChecker, pos, size int64) error {
	b := c.header
	if !b.IsTransactional() {
		return nil
	}
	id := b.ProducerID()
	first, open := t.open[id]
	if !b.IsControl() {
		if !open && b.Count() > 0 && b.BaseOffset() >= t.start {
			t.open[id] = b.BaseOffset()
		}
		return nil
	}
	m := abortMarker{AbortedTxn: AbortedTxn{id, model.NoOffset, b.BaseOffset(), b.End()}, notBefore: t.ended[id]}
	evictedFirst, evicted := t.evicted[id]
	delete(t.evicted, id)
	delete(t.open, id)
	t.ended[id] = b.End()
	whole, err := c.bytes(pos, int(min(size, scrubBlock)))
	if err != nil || !isAbortMarker(whole) {
		return err
	}
	if open {
		m.First = first
	}
	for _, first := range t.open {
		m.LastStable = min(m.LastStable, first)
	}
	if m.entry = m.AbortedTxn; evicted {
		m.entry.First = evictedFirst
	}
	for _, first := range t.evicted {
		m.entry.LastStable = min(m.entry.LastStable, first)
	}
	t.markers = append(t.markers, m)
	return nil
}

func isAbortMarker(b record.Batch) bool {
	c, err := b.Control()
	return err == nil && c.Type == record.Abort
}
