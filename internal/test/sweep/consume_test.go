package sweep

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// sacrificeTimeout is how long a consumer tries to read offsets whose only copy was damaged.
const sacrificeTimeout = 3 * time.Second

// consumer reads a topic from its start with read_committed, and compares each record with the history.
type consumer struct {
	*topic
	position model.Offset
	// aborting says that the position is inside an aborted transaction.
	aborting bool
	seen     map[model.Offset]bool
}

func (c *cluster) consume(t *topic) error {
	r := &consumer{topic: t, position: t.start, seen: map[model.Offset]bool{}}
	progressed := time.Now()
	err := retry(func() error {
		for r.position < t.stableEnd() {
			before := r.position
			switch err := askLeader(c, t, r.request(), r.accept); {
			case err == nil:
				progressed = time.Now()
			case r.position == before && t.sacrificed.contains(before) && !isViolation(err) && time.Since(progressed) > sacrificeTimeout:
				r.position, r.aborting, t.skipped = t.sacrificed.end, false, true
			default:
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return r.checkComplete()
}

// stableEnd is the offset after the last committed record.
func (t *topic) stableEnd() model.Offset {
	for _, r := range slices.Backward(t.records) {
		if r.state == committed {
			return r.offset + 1
		}
	}
	return 0
}

func (r *consumer) request() wire.Request {
	q := wire.NewFetchRequest()
	q.MaxWaitMs, q.MinBytes, q.SessionEpoch, q.IsolationLevel = 200, 1, -1, 1
	t := wire.Extend(&q.Topics)
	t.TopicID = r.id
	p := wire.Extend(&t.Partitions)
	p.FetchOffset, p.PartitionMaxBytes = int64(r.position), 1<<20
	return q
}

// accept takes the records of a response as Kafka's consumer does. It fails if the position does not advance.
func (r *consumer) accept(resp *wire.FetchResponse) error {
	if err := errorOf(resp.ErrorCode); err != nil {
		return err
	}
	p := resp.Responses[0].Partitions[0]
	if wire.ErrorCode(p.ErrorCode) == wire.OffsetOutOfRange { // A consumer would reset its position.
		return violationf("offset %d is out of range, but the records are from %d to %d", r.position, r.start, r.end())
	}
	if err := errorOf(p.ErrorCode); err != nil {
		return err
	}
	if model.Offset(p.LogStartOffset) != r.start {
		return violationf("the log starts at %d, but the records were deleted up to %d", p.LogStartOffset, r.start)
	}
	before := r.position
	abortedFrom := p.AbortedTransactions
	slices.SortFunc(abortedFrom, func(a, b wire.FetchResponseAbortedTransaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	r.aborting = false
	for rest := p.Records; len(rest) > 0; {
		b, tail, err := record.Next(rest)
		if err != nil || b.CRC() != b.ComputeCRC() {
			return violationf("a corrupt batch was sent for offset %d", r.position)
		}
		for ; len(abortedFrom) > 0 && abortedFrom[0].FirstOffset <= int64(b.LastOffset()); abortedFrom = abortedFrom[1:] {
			r.aborting = r.aborting || abortedFrom[0].ProducerID == int64(b.ProducerID())
		}
		if err := r.acceptBatch(b); err != nil {
			return err
		}
		rest = tail
	}
	if r.position == before {
		return fmt.Errorf("no records at offset %d of %d: the high watermark is %d, and the last stable offset %d",
			r.position, r.stableEnd(), p.HighWatermark, p.LastStableOffset)
	}
	return nil
}

func (r *consumer) acceptBatch(b record.Batch) error {
	defer func() { r.position = max(r.position, b.End()) }()
	if b.IsControl() {
		if c, err := b.Control(); err == nil && c.Type == record.Abort {
			r.aborting = false
		}
		return nil
	}
	if r.aborting {
		return nil
	}
	for got, err := range b.Records(0) {
		if err != nil {
			return violation{err}
		}
		if got.Offset < r.position {
			continue
		}
		i, ok := slices.BinarySearchFunc(r.records, got.Offset, func(a acknowledged, o model.Offset) int { return cmp.Compare(a.offset, o) })
		if !ok || r.records[i].key != string(got.Key) || r.records[i].value != string(got.Value) {
			return violationf("offset %d holds %.20q, which was not acknowledged there", got.Offset, got.Value)
		}
		if r.records[i].state != committed {
			return violationf("the %s record at offset %d is visible", r.records[i].state, got.Offset)
		}
		r.seen[got.Offset] = true
	}
	return nil
}

// checkComplete fails if the consumer has missed a committed record. Compaction may remove all but the last record of a
// key, and also the last if that is a tombstone and no earlier value remains.
func (r *consumer) checkComplete() error {
	var missing []model.Offset
	last, lastSeen := map[string]acknowledged{}, map[string]acknowledged{}
	for _, a := range r.records {
		if a.state == committed {
			last[a.key] = a
		}
		if r.seen[a.offset] {
			lastSeen[a.key] = a
		}
	}
	for _, a := range r.records {
		switch {
		case a.state != committed || a.offset < r.start || r.seen[a.offset] || r.skipped && r.sacrificed.contains(a.offset):
		case !r.isCompacted() || last[a.key] == a && a.value != "":
			missing = append(missing, a.offset)
		case last[a.key] == a && lastSeen[a.key].value != "":
			return violationf("node %d serves offset %d, which the tombstone at %d has deleted", r.leader+1, lastSeen[a.key].offset, a.offset)
		}
	}
	if len(missing) > 0 {
		return violationf("node %d skips %d acknowledged records, from offset %d to %d", r.leader+1, len(missing), missing[0], missing[len(missing)-1])
	}
	return nil
}
