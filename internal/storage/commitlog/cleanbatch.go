package commitlog

import (
	"bytes"
	"math"

	"github.com/barnabas-log/barnabas/record"
)

// batch filters a batch by the rules of Kafka's Cleaner. It returns nothing, the unchanged batch (same), or a new
// batch, of at most atMost bytes if possible.
func (p *pass) batch(b record.Batch, atMost int64) (out record.Batch, same bool, err error) {
	spent, err := p.spent(b)
	if err != nil {
		return nil, false, err
	}
	horizon, set := b.DeleteHorizon()
	due := set && horizon <= p.o.Now.UnixMilli()
	// A marker outlives its transaction's records, because consumers may still be reading them.
	discard := spent && (!b.IsControl() || due && (b.Count() == 0 || p.mayRemove(b.LastOffset())))
	keepEmpty := p.mustKeep(b)
	if discard {
		if keepEmpty {
			return p.emptied(b)
		}
		return nil, false, nil
	}
	keep := func(record.Item) bool { return true }
	if !b.IsControl() {
		keep = func(i record.Item) bool { return p.keepItem(i, set, due) }
	}
	o := record.SiftOptions{Horizon: p.horizon(), Marker: spent && b.IsControl()}
	sifted, r, err := p.sieve.Sift(p.sifted[:0], b, o, keep)
	if err == nil && int64(len(sifted)) > atMost {
		// Delete horizons make batches larger, and a segment of maximum size has no space for that. A later pass
		// sets them.
		o.Horizon = record.NoTimestamp
		sifted, r, err = p.sieve.Sift(sifted[:0], b, o, keep)
	}
	if err != nil {
		return nil, false, err
	}
	p.sifted = sifted[:0]
	p.done.RecordsRead += int64(r.Read)
	p.done.RecordsKept += int64(r.Kept)
	switch {
	case r.Same:
		return b, true, nil
	case r.Kept == 0 && keepEmpty:
		return p.emptied(b)
	}
	return sifted, false, nil
}

// spent tracks transactions. It reports whether a batch was aborted, or is a marker whose transaction has no
// batches left.
func (p *pass) spent(b record.Batch) (bool, error) {
	if b.IsControl() {
		return p.txns.control(b)
	}
	return p.txns.data(b), nil
}

// mustKeep reports whether a batch is retained even when empty. A producer's last batch holds its sequence number,
// or as a marker its epoch. The batch at the high watermark shows how far the log extends.
func (p *pass) mustKeep(b record.Batch) bool {
	if last, ok := p.producers[b.ProducerID()]; ok {
		if last.Offset >= 0 && b.LastOffset() == last.Offset || last.Offset < 0 && b.IsControl() && b.ProducerEpoch() == last.Epoch {
			return true
		}
	}
	return b.End() == p.o.Committed
}

// keepItem reports whether a record is retained. set and due tell whether its batch has a delete horizon and
// whether that has passed.
func (p *pass) keepItem(i record.Item, set, due bool) bool {
	if i.Offset > p.latest {
		return true
	}
	if i.Key == nil {
		p.done.Keyless++
		return false
	}
	if i.Offset < p.o.Map.Get(i.Key) {
		return false
	}
	return !(i.Tombstone && set && due && p.mayRemove(i.Offset))
}

// horizon returns the delete horizon that this pass sets, or record.NoTimestamp if it would overflow.
func (p *pass) horizon() int64 {
	now, after := p.o.Now.UnixMilli(), p.o.DeleteRetention.Milliseconds()
	if p.o.DeleteRetention == math.MaxInt64 || after > math.MaxInt64-now {
		return record.NoTimestamp
	}
	return now + after
}

func (p *pass) emptied(b record.Batch) (record.Batch, bool, error) {
	p.sifted = record.AppendEmptied(p.sifted[:0], b)
	return p.sifted, bytes.Equal(p.sifted, b), nil
}
