package leaders

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/model"
)

// findOrphans returns the open transactions whose marker may never arrive, because the source has no batch of them left.
// start is the source's current log start offset.
//
// Compaction removes a marker delete.retention.ms after it has removed the last batch of its transaction. If the source
// was seen to have such a batch, the marker is therefore safe for that long. If it has none, aborting the transaction
// here hides no record that the source still has.
func (l *link) findOrphans(
	ctx context.Context, t *task, start model.Offset, retention time.Duration,
) (orphans []producerstate.Producer, _ error) {
	now, seenAt := l.Now(), map[model.Offset]time.Time{}
	for _, p := range t.replica.OpenTransactions() {
		seen := t.transactionsSeenAt[p.TxnFirst]
		if p.TxnFirst >= t.lastFetch.from && t.lastFetch.sentAt.After(seen) {
			seen = t.lastFetch.sentAt
		}
		if now.Sub(seen) > retention {
			switch found, err := l.sourceHasTransaction(ctx, t, start, &p); {
			case err != nil:
				return nil, err
			case found:
				seen = now
			default:
				orphans = append(orphans, p)
			}
		}
		seenAt[p.TxnFirst] = seen
	}
	t.transactionsSeenAt = seenAt
	return orphans, nil
}

// sourceHasTransaction reports whether the source still has one of the mirrored batches of an open transaction.
func (l *link) sourceHasTransaction(ctx context.Context, t *task, start model.Offset, p *producerstate.Producer) (bool, error) {
	for at := max(p.TxnFirst, start); at < t.state.End; {
		batches, _, err := l.reread(ctx, t.id, at)
		if err != nil {
			return false, err
		}
		for b := range mirror.Batches(batches) {
			if b.ProducerID() == p.ID && b.End() > p.TxnFirst && b.BaseOffset() < t.state.End {
				return true, nil
			}
			at = b.End()
		}
	}
	return false, nil
}
