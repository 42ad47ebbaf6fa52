package produce

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

var (
	// ErrNoTransaction says that a producer of transactions has none open.
	ErrNoTransaction = errors.New("produce: no transaction is open: call Begin")
	// ErrSpoiled says that something of the transaction failed, so that it can only be aborted.
	ErrSpoiled = errors.New("produce: the transaction can only be aborted")
	// ErrCommitted says that a Commit without an answer has worked, and there is nothing to abort.
	ErrCommitted = errors.New("produce: the transaction was committed")
)

// The newest versions of requests in which a producer itself names the partitions of its
// transactions, and keeps its epoch from one to the next.
const (
	newestAddPartitions = 3
	newestTxnOffsets    = 4
	newestEndTxn        = 4
)

// transaction is the one that is open, if one is.
type transaction struct {
	open bool
	// ending says that Commit was called, so that no more records are taken.
	ending bool
	// told says that the coordinator knows of it, spoiled why it cannot be committed.
	told    bool
	spoiled error
	// asked says that the coordinator was told to commit it.
	asked bool
	// bump says that a sequence is missing, so that a new epoch is needed.
	bump bool
}

// Begin opens a transaction: the records sent until [Producer.Commit] are read all or not at
// all by those who read committed records only. The first call fences older producers with the
// same transactional id, and ends what they left open.
func (p *Producer) Begin(ctx context.Context) error {
	if p.opts.TransactionalID == "" {
		return errors.New("produce: a transaction needs Options.TransactionalID")
	}
	p.mu.Lock()
	id, open, err := p.mu.id, p.mu.txn.open, p.mu.broken
	if p.mu.closing {
		err = ErrClosed
	}
	p.mu.Unlock()
	switch {
	case err != nil:
		return err
	case open:
		return errors.New("produce: a transaction is open already")
	case id == noIdentity:
		if err := p.renew(ctx); err != nil {
			return fmt.Errorf("produce: begin: %w", err)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.txn = transaction{open: true}
	return nil
}

// Commit waits for all records of the transaction and commits them. If one of them has failed
// it returns an error that is ErrSpoiled, and the transaction is still to be aborted. After
// any other error the outcome is not known: call Commit again, or Abort, which says it.
func (p *Producer) Commit(ctx context.Context) error {
	p.mu.Lock()
	p.mu.txn.ending = p.mu.txn.open
	p.mu.Unlock()
	if err := p.Flush(ctx); err != nil {
		return err
	}
	return p.end(ctx, true)
}

// Abort gives the transaction up: records that are not sent yet fail, and nobody who reads
// committed records only sees the others. If a Commit before has worked after all, the error is
// ErrCommitted.
func (p *Producer) Abort(ctx context.Context) error {
	p.mu.Lock()
	if !p.mu.txn.open {
		p.mu.Unlock()
		return ErrNoTransaction
	}
	p.spoilLocked(errors.New("the transaction was aborted"))
	p.mu.Unlock()
	p.tell()
	if err := p.Flush(ctx); err != nil { // What is on its way.
		return err
	}
	return p.end(ctx, false)
}

// spoilLocked fails all that is not on its way, and what comes.
func (p *Producer) spoilLocked(err error) {
	if p.mu.txn.spoiled == nil {
		p.mu.txn.spoiled = err
	}
	for _, t := range p.mu.topics {
		for _, l := range t.lanes {
			l.giveUpQueuedLocked(fmt.Errorf("%w: %w", ErrSpoiled, err))
		}
	}
}

func (p *Producer) end(ctx context.Context, commit bool) error {
	// No partition must become part of a transaction that is over.
	select {
	case p.enlisting <- struct{}{}:
		defer func() { <-p.enlisting }()
	case <-ctx.Done():
		return fmt.Errorf("produce: end of the transaction: %w", context.Cause(ctx))
	}
	p.mu.Lock()
	txn, id, broken := p.mu.txn, p.mu.id, p.mu.broken
	p.mu.Unlock()
	switch {
	case broken != nil:
		return broken
	case !txn.open:
		return ErrNoTransaction
	case commit && txn.spoiled != nil:
		return fmt.Errorf("%w: %w", ErrSpoiled, txn.spoiled)
	}
	var late error
	if txn.told {
		p.mu.Lock()
		p.mu.txn.asked = p.mu.txn.asked || commit
		p.mu.Unlock()
		req := wire.NewEndTxnRequest()
		req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Committed = p.opts.TransactionalID, int64(id.id), id.epoch, commit
		err := p.coordinated(ctx, cluster.OfTransaction, p.opts.TransactionalID, func(b cluster.Broker) error {
			resp, err := cluster.Ask[*wire.EndTxnResponse](ctx, b, wire.UpTo{Request: req, Version: newestEndTxn})
			if err != nil {
				return err
			}
			return cluster.Refusal(resp.ErrorCode, nil)
		})
		if !commit && errors.Is(err, wire.InvalidTxnState) { // It is over, or never began.
			if err = nil; txn.asked {
				late = ErrCommitted
			}
		}
		if err != nil {
			return fmt.Errorf("produce: end of the transaction: %w", p.fenced(err))
		}
	}
	if txn.bump {
		if err := p.renew(ctx); err != nil {
			return fmt.Errorf("produce: a new epoch: %w", err)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.txn = transaction{}
	for _, t := range p.mu.topics {
		for _, l := range t.lanes {
			l.enlisted = false // The next transaction has to name it again.
			l.leave()
		}
	}
	return late
}

// renew gets the next epoch for the transactional id, and with it sequences from 0 (KIP-360).
func (p *Producer) renew(ctx context.Context) error {
	p.mu.Lock()
	req := wire.NewInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMs = &p.opts.TransactionalID, int32(p.opts.TransactionTimeout.Milliseconds())
	req.ProducerID, req.ProducerEpoch = int64(p.mu.id.id), p.mu.id.epoch
	p.mu.Unlock()
	var id identity
	err := p.coordinated(ctx, cluster.OfTransaction, p.opts.TransactionalID, func(b cluster.Broker) (err error) {
		id, err = initProducer(ctx, b, req)
		return err
	})
	if err != nil {
		return p.fenced(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.id = id
	for _, t := range p.mu.topics {
		for _, l := range t.lanes {
			l.begin(id)
		}
	}
	return nil
}

// coordinated asks the coordinator of a group or transactional id until it answers.
func (p *Producer) coordinated(ctx context.Context, kind cluster.CoordinatorKind, key string, ask func(cluster.Broker) error) error {
	c, ok := p.cluster.(cluster.Coordinators)
	if !ok {
		return errors.New("transactions need a cluster that finds coordinators, as a cluster.Map does")
	}
	return cluster.Retry(ctx, func() error {
		b, err := c.Coordinator(ctx, kind, key)
		if err != nil {
			return err
		}
		err = ask(b)
		// The transaction before is still being ended. That takes a write or two, not an election.
		for wait := time.Millisecond; wait < cluster.RetryPause && errors.Is(err, wire.ConcurrentTransactions); wait *= 2 {
			select {
			case <-ctx.Done():
				return err
			case <-time.After(wait):
				err = ask(b)
			}
		}
		if err != nil && !errors.Is(err, wire.ConcurrentTransactions) {
			c.ForgetCoordinator(kind, key)
		}
		return err
	})
}

// fenced remembers an error that ends the producer: another one with its id has come.
func (p *Producer) fenced(err error) error {
	if errors.Is(err, wire.ProducerFenced) || errors.Is(err, wire.InvalidProducerEpoch) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.mu.broken = fmt.Errorf("produce: another producer has taken over %s: %w", p.opts.TransactionalID, err)
		return p.mu.broken
	}
	return err
}

// enlist tells the coordinator which partitions the transaction has.
func (p *Producer) enlist(ctx context.Context, lanes []*lane) error {
	select {
	case p.enlisting <- struct{}{}:
		defer func() { <-p.enlisting }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	p.mu.Lock()
	req := wire.NewAddPartitionsToTxnRequest()
	req.V3AndBelowTransactionalID, req.V3AndBelowProducerID, req.V3AndBelowProducerEpoch = p.opts.TransactionalID, int64(p.mu.id.id), p.mu.id.epoch
	at := map[*topic]int{}
	var fresh []*lane
	for _, l := range lanes {
		if l.enlisted || l.empty() {
			continue
		}
		fresh = append(fresh, l)
		i, ok := at[l.t]
		if !ok {
			i = len(req.V3AndBelowTopics)
			at[l.t] = i
			wire.Extend(&req.V3AndBelowTopics).Name = l.t.name
		}
		t := &req.V3AndBelowTopics[i]
		t.Partitions = append(t.Partitions, l.index)
	}
	if len(fresh) > 0 {
		p.mu.txn.told = true
	}
	p.mu.Unlock()
	if len(fresh) == 0 {
		return nil
	}
	err := p.coordinated(ctx, cluster.OfTransaction, p.opts.TransactionalID, func(b cluster.Broker) error {
		resp, err := cluster.Ask[*wire.AddPartitionsToTxnResponse](ctx, b, wire.UpTo{Request: req, Version: newestAddPartitions})
		if err != nil {
			return err
		}
		var first error
		resp.EachError(func(code wire.ErrorCode) {
			if first == nil || code != wire.OperationNotAttempted {
				first = code
			}
		})
		return first
	})
	if err != nil {
		return p.fenced(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range fresh {
		l.enlisted = true
	}
	return nil
}

// GroupOffsets are how far a member of a consumer group has come.
type GroupOffsets struct {
	Group string
	// Member, Instance and Generation are those of the member, so that one which has lost its
	// partitions cannot commit (KIP-447). Without a Member all are left out.
	Member     string
	Instance   string // "" if it has none
	Generation int32
	// Next is the offset that is to be read next, by partition.
	Next map[model.Partition]model.Offset
}

// SendOffsets makes the offsets of a consumer part of the transaction: they are committed with
// its records, or not at all. So records are read, worked on and written exactly once.
func (p *Producer) SendOffsets(ctx context.Context, o GroupOffsets) error {
	p.mu.Lock()
	err := p.usableLocked()
	id := p.mu.id
	if err == nil {
		p.mu.txn.told = true
	}
	p.mu.Unlock()
	if err != nil {
		return err
	}
	add := wire.NewAddOffsetsToTxnRequest()
	add.TransactionalID, add.ProducerID, add.ProducerEpoch, add.GroupID = p.opts.TransactionalID, int64(id.id), id.epoch, o.Group
	err = p.coordinated(ctx, cluster.OfTransaction, p.opts.TransactionalID, func(b cluster.Broker) error {
		resp, err := cluster.Ask[*wire.AddOffsetsToTxnResponse](ctx, b, add)
		if err != nil {
			return err
		}
		return cluster.Refusal(resp.ErrorCode, nil)
	})
	if err == nil {
		err = p.coordinated(ctx, cluster.OfGroup, o.Group, func(b cluster.Broker) error { return p.commitOffsets(ctx, b, id, &o) })
	}
	if err != nil {
		err = fmt.Errorf("produce: offsets of group %s: %w", o.Group, p.fenced(err))
		p.mu.Lock()
		p.spoilLocked(err)
		p.mu.Unlock()
		p.tell()
	}
	return err
}

func (p *Producer) commitOffsets(ctx context.Context, b cluster.Broker, id identity, o *GroupOffsets) error {
	req := wire.NewTxnOffsetCommitRequest()
	req.TransactionalID, req.GroupID, req.ProducerID, req.ProducerEpoch = p.opts.TransactionalID, o.Group, int64(id.id), id.epoch
	if o.Member != "" {
		req.MemberID, req.GenerationIDOrMemberEpoch = o.Member, o.Generation
		if o.Instance != "" {
			req.GroupInstanceID = &o.Instance
		}
	}
	at := map[string]int{}
	for place, next := range o.Next {
		i, ok := at[place.Topic]
		if !ok {
			i = len(req.Topics)
			at[place.Topic] = i
			wire.Extend(&req.Topics).Name = place.Topic
		}
		q := wire.Extend(&req.Topics[i].Partitions)
		q.PartitionIndex, q.CommittedOffset, q.CommittedMetadata = place.Index, int64(next), new("")
	}
	resp, err := cluster.Ask[*wire.TxnOffsetCommitResponse](ctx, b, wire.UpTo{Request: req, Version: newestTxnOffsets})
	if err != nil {
		return err
	}
	var first error
	resp.EachError(func(code wire.ErrorCode) {
		if first == nil {
			first = code
		}
	})
	return first
}
