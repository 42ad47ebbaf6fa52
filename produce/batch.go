package produce

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// identity is the producer id and epoch, by which a broker deduplicates and orders batches (KIP-98).
type identity struct {
	id    model.ProducerID // or NoProducer
	epoch int16
}

// noIdentity is the identity of a producer that is not idempotent.
var noIdentity = identity{id: model.NoProducer, epoch: -1}

// batch holds records for one partition that succeed or fail together.
type batch struct {
	lane *lane
	// place orders the batch within its lane. If it is split, the parts get places within span.
	place, span int
	builder     *record.Builder
	told        []func(Result) // The callback of each record.
	bounds      []bound
	bytes       int // as counted by sizeOf
	born        time.Time
	// numbered is set when the batch is first sent and gets its identity and sequence number.
	numbered bool
	id       identity
	sequence int32
	// doubtful is set if a broker may have stored the batch without acknowledging it.
	doubtful bool
	// topicID and at locate the batch in its request.
	topicID model.TopicID
	at      struct{ topic, partition int }
	result  Result // of the first record
}

// bound is the context of the records from an index on.
type bound struct {
	from int
	ctx  context.Context
}

const (
	// mostSpare and largestSpare limit the batch buffers kept for reuse. Faulting in new memory costs more than
	// filling it.
	mostSpare    = 16
	largestSpare = 2 << 20
)

func newBatch(l *lane, now time.Time) *batch {
	spare := &l.t.p.mu.spare
	b := &batch{lane: l, born: now}
	if n := len(*spare); n > 0 {
		b.builder, *spare = (*spare)[n-1], (*spare)[:n-1]
	} else {
		b.builder = record.NewBuilder(record.BuilderOptions{})
	}
	return b
}

// build returns the encoded batch. The result aliases the batch or the buffer.
func (b *batch) build(o *Options, buffer *[]byte) ([]byte, error) {
	header := record.BuilderOptions{LeaderEpoch: model.NoEpoch, Codec: o.Codec, Level: o.Level, Transactional: o.TransactionalID != ""}
	if b.id != noIdentity {
		header.Producer = &record.Producer{ID: b.id.id, Epoch: b.id.epoch, Sequence: b.sequence}
	}
	if o.Codec == record.None {
		return b.builder.Seal(header)
	}
	whole, records, err := b.builder.BuildAs(*buffer, header)
	if err == nil {
		*buffer = whole
	}
	return records, err
}

func (b *batch) add(ctx context.Context, r *cluster.Record, size int, done func(Result), now time.Time) error {
	at := now.UnixMilli()
	if !r.Timestamp.IsZero() {
		at = r.Timestamp.UnixMilli()
	}
	if err := b.builder.Add(record.Record{Timestamp: at, Key: r.Key, Value: r.Value, Headers: r.Headers}); err != nil {
		return err
	}
	if ctx.Done() != nil || len(b.bounds) > 0 {
		// A caller's context may not be comparable, but its channel is.
		if n := len(b.bounds); n == 0 || b.bounds[n-1].ctx.Done() != ctx.Done() {
			b.bounds = append(b.bounds, bound{len(b.told), ctx})
		}
	}
	b.told = append(b.told, done)
	b.bytes += size
	return nil
}

// deal copies each record, with its context and callback, to the batch that the function chooses.
func (b *batch) deal(to func(i int, ctx context.Context) *batch) error {
	_, all, err := b.builder.Build(nil)
	if err != nil {
		return err
	}
	ctx, bounds, i := context.Background(), b.bounds, 0
	for r, err := range all.Records(0) {
		if err != nil {
			return err
		}
		if len(bounds) > 0 && bounds[0].from == i {
			ctx, bounds = bounds[0].ctx, bounds[1:]
		}
		placed := cluster.Record{Timestamp: time.UnixMilli(r.Timestamp), Key: r.Key, Value: r.Value, Headers: r.Headers}
		if err := to(i, ctx).add(ctx, &placed, sizeOf(&placed), b.told[i], b.born); err != nil {
			return err
		}
		i++
	}
	return nil
}

// withdrawLocked removes the records whose contexts have ended, and reports whether there were any. The batch must
// not have been sent.
func (b *batch) withdrawLocked() bool {
	if !slices.ContainsFunc(b.bounds, func(x bound) bool { return x.ctx.Err() != nil }) {
		return false
	}
	kept := newBatch(b.lane, b.born)
	ended := map[<-chan struct{}]*batch{}
	causes := map[*batch]error{}
	err := b.deal(func(_ int, ctx context.Context) *batch {
		if ctx.Err() == nil {
			return kept
		}
		gone := ended[ctx.Done()]
		if gone == nil {
			gone = newBatch(b.lane, b.born)
			ended[ctx.Done()], causes[gone] = gone, context.Cause(ctx)
		}
		return gone
	})
	if err != nil {
		return false // The batch is too large; sending it reports that.
	}
	b.builder, b.told, b.bounds, b.bytes = kept.builder, kept.told, kept.bounds, kept.bytes
	for gone, cause := range causes {
		gone.finishLocked(cause)
	}
	return len(causes) > 0
}

// halves splits a batch that exceeded the topic's size limit. The halves keep consecutive sequence numbers.
func (b *batch) halves() ([]*batch, error) {
	first, second := newBatch(b.lane, b.born), newBatch(b.lane, b.born)
	err := b.deal(func(i int, _ context.Context) *batch {
		if i < len(b.told)/2 {
			return first
		}
		return second
	})
	if err != nil {
		return nil, err
	}
	first.place, first.span, second.place, second.span = b.place, b.span/2, b.place+b.span/2, b.span/2
	first.numbered, first.id, first.sequence = b.numbered, b.id, b.sequence
	second.numbered, second.id = b.numbered, b.id
	second.sequence = record.AddSequence(b.sequence, first.builder.Count())
	return []*batch{first, second}, nil
}

// unnumbered marks the batch as definitely not stored, so that it gets new sequence numbers when it is sent.
func (b *batch) unnumbered() *batch {
	b.numbered, b.doubtful = false, false
	return b
}

// finishLocked sets the batch's result. The caller must call tell after unlocking.
func (b *batch) finishLocked(err error) {
	b.result.Err = err
	p := b.lane.t.p
	p.mu.outcomes = append(p.mu.outcomes, b)
	p.mu.finished++
}

// tell runs the pending callbacks one at a time, without the lock, unless another goroutine is already doing so.
// Buffer space is released afterwards, so slow callbacks slow the producer down instead of using up memory.
func (p *Producer) tell() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.telling {
		return
	}
	p.mu.telling = true
	for len(p.mu.outcomes)+len(p.mu.troubles) > 0 {
		batches, troubles := p.mu.outcomes, p.mu.troubles
		p.mu.outcomes, p.mu.troubles = nil, nil
		p.mu.Unlock()
		for _, t := range troubles {
			p.opts.OnTrouble(t.of, t.err)
		}
		freed := call(batches)
		p.mu.Lock()
		p.mu.held -= freed
		p.mu.told += len(batches)
		for _, b := range batches {
			// After Close, a connection may still be reading an abandoned batch.
			if p.ctx.Err() == nil && len(p.mu.spare) < mostSpare && b.builder.Size() <= largestSpare {
				b.builder.Reset(record.BuilderOptions{})
				p.mu.spare = append(p.mu.spare, b.builder)
			}
		}
		if p.mu.news != nil {
			close(p.mu.news)
			p.mu.news = nil
		}
	}
	p.mu.telling = false
}

// call runs each record's callback and returns the number of buffer bytes freed.
func call(batches []*batch) (freed int) {
	for _, b := range batches {
		r := b.result
		r.Topic, r.Partition = b.lane.t.name, b.lane.index
		if r.Err != nil {
			r.Offset = model.NoOffset
			r.Err = fmt.Errorf("produce: %s-%d: %w", r.Topic, r.Partition, r.Err)
		}
		for _, done := range b.told {
			if done != nil {
				done(r)
			}
			if r.Offset != model.NoOffset {
				r.Offset++
			}
		}
		freed += b.bytes
	}
	return freed
}
