package produce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	// mostInFlight limits the unacknowledged batches of one partition. A broker remembers five batches per
	// producer, so it can deduplicate all of them.
	mostInFlight = 5
	// maxSpan is the most parts that an oversized batch can be split into.
	maxSpan = 1 << 24
	// forgotten is the idle time after which a broker may have expired the producer. It would then accept any
	// sequence number as the first, so one batch is sent alone.
	forgotten = 10 * time.Minute
)

// lane queues the batches of one partition. From oldest to newest they are in back, inFlight, queue and open.
//
// If a batch in flight has to be retried, nothing more is sent until all in-flight batches have a response. They
// are then resent in order, with the same sequence numbers.
type lane struct {
	t     *topic
	index int32
	// node is the partition's leader, or nil during a lookup.
	node     *node
	waiting  bool     // The lane is in its node's list or the finder's.
	back     []*batch // Batches that were sent and have to be retried.
	inFlight []*batch
	queue    []*batch
	open     *batch // The batch being filled, or nil.
	// id and sequence are for the next batch that is sent for the first time.
	id       identity
	sequence int32
	stored   time.Time // The last acknowledgement; zero after a new identity.
	progress time.Time // The last acknowledgement under any identity.
	// gap is set if a failed batch has left a gap in the sequence numbers, and missing is the place of the first
	// such batch. Earlier batches keep their numbers. Later ones get new numbers under a new identity.
	gap     bool
	missing int
	next    int // place of the next batch
	// topicID is the topic's id when the lane was last assigned to a leader.
	topicID model.TopicID
	// trouble is the error of the last attempt. moved requests a leader lookup.
	trouble error
	moved   bool
	pause   time.Time // The end of the backoff.
	// failures counts the attempts that have failed since a batch was last stored.
	failures int
	// With acks=0, disconnects is the leader's count when the lane was routed, and refreshed says that newer metadata has arrived.
	disconnects uint64
	refreshed   bool
	// enlisted says that the partition is part of the open transaction.
	enlisted bool
}

// stuck reports whether the lane is waiting for a retry.
func (l *lane) stuck() bool { return l.trouble != nil || len(l.back) > 0 }

// all returns the batches that have no result yet.
func (l *lane) all() []*batch {
	all := slices.Concat(l.back, l.inFlight, l.queue)
	if l.open != nil {
		all = append(all, l.open)
	}
	return all
}

// add appends a record to the open batch and schedules it for sending.
func (l *lane) add(ctx context.Context, r *cluster.Record, size int, done func(Result), now time.Time) error {
	limit := l.t.p.opts.BatchBytes
	if l.open != nil && l.open.builder.Size()+size > limit {
		l.shut()
	}
	if l.open == nil {
		l.open = newBatch(l, now)
		l.open.place, l.open.span = l.next, maxSpan
		l.next += maxSpan
	}
	if err := l.open.add(ctx, r, size, done, now); err != nil {
		return err
	}
	if l.open.builder.Size() >= limit {
		l.shut()
	}
	l.stir()
	return nil
}

// shut closes the open batch. The sticky partitioner then picks another partition.
func (l *lane) shut() {
	l.queue = append(l.queue, l.open)
	l.open = nil
	if l.t.sticky == l {
		l.t.sticky = nil
	}
	if l.node != nil {
		l.node.full++
	}
}

// stir wakes the goroutine of the lane's leader, or the finder if there is no leader.
func (l *lane) stir() {
	if l.node == nil {
		l.t.p.loseLocked(l)
		return
	}
	l.node.wantLocked(l)
}

func (l *lane) empty() bool { return l.open == nil && len(l.queue) == 0 && len(l.back) == 0 }

// take returns the next batch to send, or nil if none may be sent now. If all is set, the batch need not be full.
func (l *lane) take(now time.Time, all bool) *batch {
	if len(l.back) > 0 {
		return nil
	}
	most := 1 // Without sequence numbers, a retry could reorder batches.
	if l.t.p.opts.idempotent() && now.Sub(l.stored) < forgotten {
		most = mostInFlight
	}
	if len(l.inFlight) >= most {
		return nil
	}
	if len(l.queue) == 0 {
		if !all || l.open == nil {
			return nil
		}
		l.shut()
	}
	b := l.queue[0]
	if !b.numbered && b.withdrawLocked() {
		l.withdrawn()
		if len(b.told) == 0 {
			l.queue = slices.Delete(l.queue, 0, 1)
			l.node.full--
			return l.take(now, all)
		}
	}
	if l.gap && !b.numbered {
		if len(l.inFlight) > 0 || l.usedUp() {
			return nil
		}
		l.newIdentity()
	}
	l.queue = slices.Delete(l.queue, 0, 1)
	l.node.full--
	if !b.numbered {
		b.numbered, b.id, b.sequence = true, l.id, l.sequence
		l.sequence = record.AddSequence(l.sequence, b.builder.Count())
	}
	b.topicID = l.t.id
	l.inFlight = append(l.inFlight, b)
	return b
}

// miss records that the broker will never get a batch's sequence number, so no later batch can have been stored.
func (l *lane) miss(b *batch) {
	if !l.t.p.opts.idempotent() {
		return
	}
	if !l.gap || b.place < l.missing {
		l.gap, l.missing = true, b.place
	}
	for _, other := range slices.Concat(l.back, l.queue) {
		if other.place > b.place {
			other.unnumbered()
		}
	}
}

// follows reports whether an earlier batch is still unacknowledged, which explains an out-of-order error for b.
func (l *lane) follows(b *batch) bool {
	return slices.ContainsFunc(slices.Concat(l.back, l.inFlight), func(other *batch) bool { return other.place < b.place })
}

// outcome is a broker's response for a batch, or the reason why there is none.
type outcome struct {
	err    error
	offset model.Offset
	// unsent is set if the request was never written.
	unsent bool
}

// settleLocked handles the outcome of an in-flight batch.
func (l *lane) settleLocked(b *batch, o outcome) {
	i := slices.Index(l.inFlight, b)
	if i < 0 {
		return // It was already abandoned.
	}
	if o.err != nil && l.t.p.ctx.Err() != nil {
		o.err = ErrClosed
	}
	l.inFlight = slices.Delete(l.inFlight, i, i+1)
	p := l.t.p
	code := wire.ErrorCode(0)
	errors.As(o.err, &code)
	fail := func(err error) {
		b.finishLocked(err)
		if p.opts.TransactionalID != "" {
			p.mu.txn.bump = true
			p.spoilLocked(err)
			return
		}
		l.miss(b)
	}
	switch {
	case o.err == nil, code == wire.DuplicateSequenceNumber: // A duplicate that is older than the broker's five cached batches.
		b.result.Offset = o.offset
		l.stored, l.trouble, l.failures = time.Now(), nil, 0
		l.progress = l.stored
		b.finishLocked(nil)
	case p.mu.txn.spoiled != nil:
		fail(o.err)
	case l.gap && b.place > l.missing && (code == wire.OutOfOrderSequenceNumber || cluster.Retriable(o.err)):
		l.back = append(l.back, b.unnumbered())
	case (code == wire.MessageTooLarge || code == wire.RecordListTooLarge) && len(b.told) > 1:
		halves, err := b.halves()
		if err != nil {
			fail(err)
			break
		}
		l.back = append(l.back, halves...)
	case code == wire.OutOfOrderSequenceNumber, code == wire.UnknownProducerID:
		switch {
		case l.follows(b):
			l.back = append(l.back, b)
		case b.doubtful || p.opts.TransactionalID != "":
			// The broker has lost the producer's state, so it is unknown whether the batch was stored.
			fail(o.err)
		default:
			l.miss(b)
			l.back = append(l.back, b.unnumbered())
		}
	case !cluster.Retriable(o.err) && (code != wire.None || o.unsent):
		fail(o.err)
	default:
		b.doubtful = b.doubtful || !o.unsent
		l.back = append(l.back, b)
		l.wait(o.err)
	}
	if len(l.inFlight) == 0 && len(l.back) > 0 {
		l.restart()
	}
}

// wait makes the lane back off and then look up its leader.
func (l *lane) wait(why error) {
	l.trouble, l.moved, l.pause = why, true, l.t.retries.Next(time.Now(), l.failures)
	l.failures++
	if p := l.t.p; p.opts.OnTrouble != nil {
		p.mu.troubles = append(p.mu.troubles, trouble{model.Partition{Topic: l.t.name, Index: l.index}, why})
	}
}

// restart requeues the batches to retry and looks up the leader again. No batch may be in flight.
func (l *lane) restart() {
	l.leave()
	// Unsent batches return before earlier ones have their responses.
	slices.SortStableFunc(l.back, func(a, b *batch) int { return cmp.Compare(a.place, b.place) })
	l.queue = append(l.back, l.queue...)
	l.back = nil
	l.t.p.loseLocked(l)
}

// begin restarts the sequence numbers at 0, under an identity that is new to the partition.
func (l *lane) begin(id identity) {
	l.id, l.gap, l.sequence, l.stored = id, false, 0, time.Time{}
}

// newIdentity bumps the producer epoch for this partition only. Brokers track each partition separately.
func (l *lane) newIdentity() { l.begin(identity{l.id.id, l.id.epoch + 1}) }

// usedUp reports whether the epochs are exhausted, so that the lane needs a new producer id.
func (l *lane) usedUp() bool {
	return l.gap && l.id.epoch == math.MaxInt16 && len(l.inFlight) == 0 && len(l.queue) > 0 && !l.queue[0].numbered
}

// leave detaches the lane from its leader.
func (l *lane) leave() {
	if l.node != nil {
		l.node.dropLocked(l)
		l.node = nil
	}
}

// expireLocked fails batches that have waited too long, and withdraws records whose contexts
// ended.
func (l *lane) expireLocked(now time.Time) {
	p := l.t.p
	late := func(b *batch) bool { return now.Sub(b.born) > p.opts.Timeout && now.Sub(l.progress) > p.opts.Timeout }
	if len(l.queue) == 0 && l.open != nil {
		l.shut()
	}
	for len(l.queue) > 0 && late(l.queue[0]) {
		// Later batches that may have been stored fail too. Under new sequence numbers they could be duplicated.
		n := 1
		for l.queue[0].doubtful && n < len(l.queue) && l.queue[n].doubtful {
			n++
		}
		err := fmt.Errorf("not stored within %s: %w", p.opts.Timeout, l.why())
		first := l.queue[0]
		for _, b := range l.queue[:n] {
			b.finishLocked(err)
		}
		l.queue = slices.Delete(l.queue, 0, n)
		if first.numbered {
			l.miss(first)
		}
		if p.opts.TransactionalID != "" {
			p.mu.txn.bump = true
			p.spoilLocked(err)
			return
		}
	}
	withdrawn := false
	for _, b := range l.queue {
		withdrawn = !b.numbered && b.withdrawLocked() || withdrawn
	}
	l.queue = slices.DeleteFunc(l.queue, func(b *batch) bool { return len(b.told) == 0 })
	if withdrawn {
		l.withdrawn()
	}
}

// withdrawn makes the transaction abort-only, because it would be incomplete without the removed records.
func (l *lane) withdrawn() {
	if p := l.t.p; p.opts.TransactionalID != "" && p.mu.txn.spoiled == nil {
		p.mu.txn.spoiled = errors.New("the context of a record has ended")
	}
}

func (l *lane) why() error {
	if l.trouble != nil {
		return l.trouble
	}
	return context.DeadlineExceeded
}

// giveUpLocked fails all batches.
func (l *lane) giveUpLocked(err error) {
	l.back = append(l.back, l.inFlight...)
	l.inFlight = nil
	l.giveUpQueuedLocked(err)
}

// giveUpQueuedLocked fails all batches that are not in flight.
func (l *lane) giveUpQueuedLocked(err error) {
	l.leave()
	if l.open != nil {
		l.shut()
	}
	for _, b := range append(l.back, l.queue...) {
		l.t.p.mu.txn.bump = l.t.p.mu.txn.bump || b.numbered
		b.finishLocked(err)
	}
	l.back, l.queue = nil, nil
}
