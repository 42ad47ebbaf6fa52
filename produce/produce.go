// Package produce gets records to the leaders of their partitions: in batches, in order, each
// stored once, with word of what became of each. It never knows how brokers are dialled, nor
// who reads the records.
package produce

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// ErrClosed says that Close was called.
var ErrClosed = errors.New("produce: closed")

// Acks says who has stored a record when it counts as written.
type Acks int8

const (
	// AllAcks waits for all copies that are in sync. Only then is nothing stored twice.
	AllAcks Acks = iota
	// LeaderAck waits for the leader.
	LeaderAck
	// NoAck waits for nobody: a record counts as written when it is sent.
	NoAck
)

// Options of a Producer. The zero value is usable.
type Options struct {
	Acks Acks
	// Codec compresses batches, at Level; 0 is the codec's own default.
	Codec record.Codec
	Level int
	// Linger is how long a record may wait for others to share its batch. With 0 it goes out
	// at once if the broker has answered all before it, and else with what comes meanwhile.
	Linger time.Duration
	// BatchBytes bounds a batch before compression; 0 means 512 KiB. A larger record has a batch
	// of its own.
	BatchBytes int
	// BufferBytes bounds the records that have no outcome yet; 0 means 64 MiB. Send waits
	// where there is no room.
	BufferBytes int
	// Timeout is how long a record is tried before it fails; 0 means two minutes. While others of
	// its partition are stored it waits for as long as that takes.
	Timeout time.Duration
	// Partitioner chooses partitions; nil means [JavaPartitioner].
	Partitioner Partitioner
	// MustExist keeps the broker from making topics that are missing, which it does if its
	// auto.create.topics.enable is set.
	MustExist bool
	// TransactionalID makes a producer of transactions: see [Producer.Begin]. Of several with
	// one id the latest counts, and the others are fenced.
	TransactionalID string
	// TransactionTimeout is when the broker aborts a transaction that was not ended; 0 means a
	// minute.
	TransactionTimeout time.Duration
	// OnTrouble is told why records of a partition have to wait, each time that an attempt has
	// failed. Like the outcomes it comes one at a time, and others wait for it.
	OnTrouble func(model.Partition, error)
	// Observers are told of each record.
	Observers []Observer
}

// Observer is told of records, for metrics and traces.
type Observer interface {
	// Sending comes with each record that is given to Send, before its partition is chosen, and may
	// change it: a trace goes along in a header. What it returns, if it is not nil, is told what
	// became of the record, before the program is, also where Send fails.
	Sending(ctx context.Context, r *cluster.Record) func(Result)
}

func (o Options) filled() Options {
	if o.BatchBytes <= 0 {
		o.BatchBytes = 512 << 10
	}
	if o.BufferBytes <= 0 {
		o.BufferBytes = 64 << 20
	}
	if o.Timeout <= 0 {
		o.Timeout = 2 * time.Minute
	}
	if o.TransactionTimeout <= 0 {
		o.TransactionTimeout = time.Minute
	}
	if o.Partitioner == nil {
		o.Partitioner = JavaPartitioner
	}
	return o
}

// idempotent reports that the broker is to know records that it has stored before.
func (o *Options) idempotent() bool { return o.Acks == AllAcks }

// trouble is why a partition's records have to wait.
type trouble struct {
	of  model.Partition
	err error
}

// Result is what became of a record.
type Result struct {
	Topic     string
	Partition int32
	// Offset is the record's, or model.NoOffset where the broker does not tell.
	Offset model.Offset
	// Err is nil if the record is stored.
	Err error
}

// Producer sends records. Its methods may be called by many goroutines at once.
//
// Records of a partition are stored in the order of Send. There is one goroutine for each
// broker that has something to get, and one while leaders are looked for.
type Producer struct {
	cluster cluster.Cluster
	opts    Options
	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	run     sync.WaitGroup
	// enlisting is held by whoever tells a coordinator what is part of a transaction, or that
	// it is over.
	enlisting chan struct{}
	mu        struct {
		sync.Mutex
		closing bool
		topics  map[string]*topic
		nodes   map[cluster.Broker]*node
		record  cluster.Record // that is being sent
		held    int            // bytes of records whose outcomes are not told
		hurried int            // calls of Flush, for which no batch lingers
		finder  finder
		// outcomes are batches whose outcomes are to be told; telling says that somebody does.
		// Finished and told count them.
		outcomes       []*batch
		troubles       []trouble
		telling        bool
		finished, told int
		spare          []*record.Builder
		news           chan struct{} // closed when outcomes were told; nil if nobody waits
		id             identity
		txn            transaction
		begun          int        // counts transactions
		txnVersion     txnVersion // changes only with the epoch
		// broken is why nothing can be sent any more, such as another producer with the same
		// transactional id.
		broken error
	}
}

// New returns a producer. It asks nothing before the first record. The brokers of c have to be
// comparable, as pointers are.
func New(c cluster.Cluster, o Options) *Producer {
	p := &Producer{cluster: c, opts: o.filled(), enlisting: make(chan struct{}, 1)}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.mu.topics, p.mu.nodes = map[string]*topic{}, map[cluster.Broker]*node{}
	p.mu.id = noIdentity
	return p
}

// Send hands a record over, which is copied. It waits for room, and for the topic if it is new
// to the producer. After an error the record was not taken. Else done, if it is not nil, is
// called once with what became of it, in the order of the partition's records and never two at
// a time. Others wait for it, so it must return soon and must not wait for the producer.
//
// If ctx ends before the record is on its way to a broker, it is not sent.
func (p *Producer) Send(ctx context.Context, r cluster.Record, done func(Result)) error {
	if len(p.opts.Observers) > 0 {
		return p.sendObserved(ctx, r, done)
	}
	return p.send(ctx, r, done)
}

func (p *Producer) sendObserved(ctx context.Context, r cluster.Record, done func(Result)) error {
	r.Headers = slices.Clone(r.Headers) // The program may use its own for other records.
	var told []func(Result)
	for _, o := range p.opts.Observers {
		if f := o.Sending(ctx, &r); f != nil {
			told = append(told, f)
		}
	}
	if len(told) == 0 {
		return p.send(ctx, r, done)
	}
	tell := func(x Result) {
		for _, f := range told {
			f(x)
		}
	}
	err := p.send(ctx, r, func(x Result) {
		tell(x)
		if done != nil {
			done(x)
		}
	})
	if err != nil {
		tell(Result{Topic: r.Topic, Partition: r.Partition, Offset: model.NoOffset, Err: err})
	}
	return err
}

func (p *Producer) send(ctx context.Context, r cluster.Record, done func(Result)) error {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	t, err := p.topicLocked(ctx, r.Topic, now)
	if err != nil {
		return err
	}
	size := sizeOf(&r)
	if err := p.waitForRoomLocked(ctx, size); err != nil {
		return err
	}
	p.mu.record = r // Here nothing is allocated for those who get its address.
	l, err := t.choose(&p.mu.record)
	if err != nil {
		return err
	}
	if err := l.add(ctx, &p.mu.record, size, done, now); err != nil {
		return fmt.Errorf("produce: %s-%d: %w", t.name, l.index, err)
	}
	p.mu.held += size
	return nil
}

// recordOverhead is what a record costs beside its bytes, roughly.
const recordOverhead = 32

func sizeOf(r *cluster.Record) int {
	n := recordOverhead + len(r.Key) + len(r.Value)
	for i := range r.Headers {
		n += len(r.Headers[i].Key) + len(r.Headers[i].Value)
	}
	return n
}

// usableLocked is why a record cannot be taken, nil if it can.
func (p *Producer) usableLocked() error {
	switch {
	case p.mu.closing:
		return ErrClosed
	case p.mu.broken != nil:
		return p.mu.broken
	case p.opts.TransactionalID != "" && !p.mu.txn.open:
		return ErrNoTransaction
	case p.mu.txn.spoiled != nil:
		return fmt.Errorf("%w: %w", ErrSpoiled, p.mu.txn.spoiled)
	case p.mu.txn.ending:
		return fmt.Errorf("%w: the last one is being committed", ErrNoTransaction)
	}
	return nil
}

// waitForRoomLocked returns with the lock held, as it was called. One record always has room.
func (p *Producer) waitForRoomLocked(ctx context.Context, size int) error {
	for {
		if err := p.usableLocked(); err != nil {
			return err
		}
		if p.mu.held == 0 || p.mu.held+size <= p.opts.BufferBytes {
			return nil
		}
		if err := p.waitLocked(ctx); err != nil {
			return fmt.Errorf("produce: %d bytes wait for brokers: %w", p.mu.held, err)
		}
	}
}
