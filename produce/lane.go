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
	// mostInFlight is how many batches of one partition may be on their way: as many as a
	// broker remembers of a producer, so that it knows each that comes again.
	mostInFlight = 5
	// maxSpan is into how many batches one can be split that is too large for its topic.
	maxSpan = 1 << 24
	// forgotten is after which rest a broker may have forgotten a producer. It would take any
	// sequence for the first, so one batch goes ahead alone.
	forgotten = 10 * time.Minute
)

// lane is the way to one partition. Its batches are, from the oldest to the newest, in back,
// inFlight, queue and open.
//
// When one of those on their way comes back, nothing more is sent until all have their
// outcomes. Then they are sent again in their order, with the numbers that they had.
type lane struct {
	t     *topic
	index int32
	// node is the leader's, nil while it is looked for.
	node     *node
	waiting  bool     // stands in the list of its node, or of the finder
	back     []*batch // that were in flight and are to be sent again
	inFlight []*batch
	queue    []*batch
	open     *batch // that gets records, nil if there is none
	// id and sequence are for the next batch that is sent for the first time.
	id       identity
	sequence int32
	stored   time.Time // when a batch was stored last; zero with a new identity
	progress time.Time // the same, under whatever identity
	// gap says that a batch failed whose sequence is missing now, missing which one that was, or
	// the first of them. Those before it keep their numbers until they are stored; those behind
	// it get new ones, under a new identity.
	gap     bool
	missing int
	next    int // place of the next batch
	// topicID is that of the topic by which the lane was last given to a leader.
	topicID model.TopicID
	// trouble is why the last attempt failed, moved that another leader is to be looked for.
	trouble error
	moved   bool
	pause   time.Time // no attempt before
	// failures counts the attempts that have failed since a batch was last stored.
	failures int
	// With acks=0, disconnects is the leader's count when the lane was routed, and refreshed says that newer metadata has arrived.
	disconnects uint64
	refreshed   bool
	// enlisted says that the partition is part of the open transaction.
	enlisted bool
}

// stuck reports that records of the lane have to wait.
func (l *lane) stuck() bool { return l.trouble != nil || len(l.back) > 0 }

// all are the batches without an outcome.
func (l *lane) all() []*batch {
	all := slices.Concat(l.back, l.inFlight, l.queue)
	if l.open != nil {
		all = append(all, l.open)
	}
	return all
}

// add puts a record into the open batch, and sees to it that somebody sends it.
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

// shut ends the open batch. Records that may go anywhere go elsewhere now.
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

// stir has somebody look at the lane: its leader's goroutine, or who looks for the leader.
func (l *lane) stir() {
	if l.node == nil {
		l.t.p.loseLocked(l)
		return
	}
	l.node.wantLocked(l)
}

func (l *lane) empty() bool { return l.open == nil && len(l.queue) == 0 && len(l.back) == 0 }

// take returns the next batch to send, nil if none may go now. With all set a batch need not
// be full.
func (l *lane) take(now time.Time, all bool) *batch {
	if len(l.back) > 0 {
		return nil
	}
	most := 1 // Without sequences a second one could overtake the first.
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

// miss notes that the broker will not get the sequence of a batch. What is behind it cannot be
// stored, whatever was heard of it.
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

// follows reports that a batch was sent behind another that is not stored yet, which is why its
// sequence was refused.
func (l *lane) follows(b *batch) bool {
	return slices.ContainsFunc(slices.Concat(l.back, l.inFlight), func(other *batch) bool { return other.place < b.place })
}

// outcome is what a broker said of a batch, or why it said nothing.
type outcome struct {
	err    error
	offset model.Offset
	// unsent says that the request never left.
	unsent bool
}

// settleLocked takes the outcome of a batch in flight.
func (l *lane) settleLocked(b *batch, o outcome) {
	i := slices.Index(l.inFlight, b)
	if i < 0 {
		return // Given up before.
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
	case o.err == nil, code == wire.DuplicateSequenceNumber: // Stored before, further back than the broker remembers.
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
			// The broker has lost what it knew. Whether the batch was in it, nobody can say.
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

// wait has the lane look for its leader after a pause.
func (l *lane) wait(why error) {
	l.trouble, l.moved, l.pause = why, true, l.t.retries.Next(time.Now(), l.failures)
	l.failures++
	if p := l.t.p; p.opts.OnTrouble != nil {
		p.mu.troubles = append(p.mu.troubles, trouble{model.Partition{Topic: l.t.name, Index: l.index}, why})
	}
}

// restart puts batches that came back in front of the queue, when none is in flight, and looks
// for the leader anew.
func (l *lane) restart() {
	l.leave()
	// Those that could not be sent are back before others have their answers.
	slices.SortStableFunc(l.back, func(a, b *batch) int { return cmp.Compare(a.place, b.place) })
	l.queue = append(l.back, l.queue...)
	l.back = nil
	l.t.p.loseLocked(l)
}

// begin has sequences begin with 0, under an identity that the partition has not seen.
func (l *lane) begin(id identity) {
	l.id, l.gap, l.sequence, l.stored = id, false, 0, time.Time{}
}

// newIdentity goes on in the next epoch. Other partitions keep theirs: a broker looks at each
// alone.
func (l *lane) newIdentity() { l.begin(identity{l.id.id, l.id.epoch + 1}) }

// usedUp reports that the lane needs another producer id, as it has no more epochs.
func (l *lane) usedUp() bool {
	return l.gap && l.id.epoch == math.MaxInt16 && len(l.inFlight) == 0 && len(l.queue) > 0 && !l.queue[0].numbered
}

// leave takes the lane from its leader.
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
		// Those behind it that a broker may have, too, cannot follow under new numbers: they
		// would be stored twice.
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

// withdrawn notes that records were taken out: a transaction without them is not whole.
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

// giveUpLocked ends all batches with an error.
func (l *lane) giveUpLocked(err error) {
	l.back = append(l.back, l.inFlight...)
	l.inFlight = nil
	l.giveUpQueuedLocked(err)
}

// giveUpQueuedLocked ends all batches that are not on their way.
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
