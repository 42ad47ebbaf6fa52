package produce

import (
	"context"
	"errors"
	"fmt"
	"slices"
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

// abortTimeout bounds an abort during shutdown. It covers a few round trips and retries, but not a coordinator that is down.
const abortTimeout = 5 * time.Second

// transaction is the one that is open, if one is.
type transaction struct {
	open bool
	// ending says that Commit was called, so that no more records are taken.
	ending bool
	// told says that the coordinator may know of it, spoiled why it cannot be committed.
	told    bool
	spoiled error
	// asked says that the coordinator was told to commit it.
	asked bool
	// bump says that a new epoch is needed: a sequence is missing, or a request may still arrive.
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
	id, txn, err := p.mu.id, p.mu.txn, p.mu.broken
	if p.mu.closing {
		err = ErrClosed
	}
	p.mu.Unlock()
	switch {
	case err != nil:
		return err
	case txn.open:
		return errors.New("produce: a transaction is open already")
	case id == noIdentity, txn.bump:
		if err := p.renew(ctx); err != nil {
			return fmt.Errorf("produce: begin: %w", err)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.txn = transaction{open: true}
	p.mu.begun++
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
//
// If ctx has already ended, as in a program that was interrupted, Abort still takes up to five seconds: an open transaction
// blocks read_committed consumers until it times out.
func (p *Producer) Abort(ctx context.Context) error {
	if ctx.Err() != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
	}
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

// abortOnClose aborts the open transaction, if there is one. If that fails, the coordinator aborts it when it times out.
func (p *Producer) abortOnClose(ctx context.Context) {
	p.mu.Lock()
	open := p.mu.txn.open && p.mu.broken == nil
	p.mu.Unlock()
	if open {
		ctx, cancel := context.WithTimeout(ctx, abortTimeout)
		defer cancel()
		_ = p.Abort(ctx)
	}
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
	txn, version, broken := p.mu.txn, p.mu.txnVersion, p.mu.broken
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
		err := p.endTxn(ctx, commit)
		if commit && version == txnV2 && errors.Is(err, wire.InvalidTxnState) { // The coordinator has aborted it.
			p.mu.Lock()
			defer p.mu.Unlock()
			p.spoilLocked(err)
			return fmt.Errorf("%w: %w", ErrSpoiled, err)
		}
		if !commit && errors.Is(err, wire.InvalidTxnState) { // It is over, or never began.
			if err = nil; txn.asked {
				late = ErrCommitted
			}
			if txn.asked && version == txnV2 { // The next epoch was in the answer that is lost.
				err = p.endTxn(ctx, true)
			}
		}
		if err != nil {
			return fmt.Errorf("produce: end of the transaction: %w", p.fenced(err))
		}
	}
	p.mu.Lock()
	bump := p.mu.txn.bump
	p.mu.Unlock()
	if bump {
		_ = p.renew(ctx) // The transaction is over all the same. Begin tries again, and says what is in the way.
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.txn = transaction{bump: p.mu.txn.bump}
	for _, t := range p.mu.topics {
		for _, l := range t.lanes {
			l.enlisted = false // The next transaction has to name it again.
			l.leave()
		}
	}
	return late
}

// endTxn tells the coordinator to commit or abort.
func (p *Producer) endTxn(ctx context.Context, commit bool) error {
	p.mu.Lock()
	id, version := p.mu.id, p.mu.txnVersion
	p.mu.txn.asked = p.mu.txn.asked || commit
	p.mu.Unlock()
	req := wire.NewEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Committed = p.opts.TransactionalID, int64(id.id), id.epoch, commit
	return p.coordinated(ctx, cluster.OfTransaction, p.opts.TransactionalID, func(b cluster.Broker) error {
		resp, err := cluster.Ask[*wire.EndTxnResponse](ctx, b, version.of(req))
		if err != nil {
			return err
		}
		if resp.ErrorCode == 0 && version == txnV2 {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.becomeLocked(identity{model.ProducerID(resp.ProducerID), resp.ProducerEpoch})
		}
		return cluster.Refusal(resp.ErrorCode, nil)
	})
}

// renew gets the next epoch for the transactional id, and with it sequences from 0 (KIP-360).
func (p *Producer) renew(ctx context.Context) error {
	p.mu.Lock()
	req := wire.NewInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMs = &p.opts.TransactionalID, int32(p.opts.TransactionTimeout.Milliseconds())
	req.ProducerID, req.ProducerEpoch = int64(p.mu.id.id), p.mu.id.epoch
	p.mu.Unlock()
	var id identity
	var version txnVersion
	err := p.coordinated(ctx, cluster.OfTransaction, p.opts.TransactionalID, func(b cluster.Broker) (err error) {
		if version, err = txnVersionOf(ctx, b); err == nil {
			id, err = initProducer(ctx, b, req)
		}
		return err
	})
	if err != nil {
		return p.fenced(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.txnVersion = version
	p.becomeLocked(id)
	return nil
}

// becomeLocked goes on with a new epoch, between two transactions.
func (p *Producer) becomeLocked(id identity) {
	p.mu.id, p.mu.txn.bump = id, false
	for _, t := range p.mu.topics {
		for _, l := range t.lanes {
			l.begin(id)
		}
	}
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
		if err != nil && !errors.As(err, new(wire.ErrorCode)) { // Should the request arrive yet, it must not count for the next transaction.
			p.mu.Lock()
			p.mu.txn.bump = p.mu.txn.bump || p.mu.txnVersion == txnV1
			p.mu.Unlock()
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

// enlist makes partitions part of the transaction. Before txnV2 the coordinator has to hear of them first.
func (p *Producer) enlist(ctx context.Context, lanes []*lane) error {
	select {
	case p.enlisting <- struct{}{}:
		defer func() { <-p.enlisting }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	p.mu.Lock()
	lanes = slices.DeleteFunc(slices.Clone(lanes), func(l *lane) bool { return l.enlisted || l.empty() })
	p.mu.txn.told = p.mu.txn.told || len(lanes) > 0
	id, version := p.mu.id, p.mu.txnVersion
	p.mu.Unlock()
	if len(lanes) > 0 && version != txnV2 {
		if err := p.addPartitions(ctx, id, lanes); err != nil {
			return p.fenced(err)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range lanes {
		l.enlisted = true
	}
	return nil
}

func (p *Producer) addPartitions(ctx context.Context, id identity, lanes []*lane) error {
	req := wire.NewAddPartitionsToTxnRequest()
	req.V3AndBelowTransactionalID, req.V3AndBelowProducerID, req.V3AndBelowProducerEpoch = p.opts.TransactionalID, int64(id.id), id.epoch
	at := map[*topic]int{}
	for _, l := range lanes {
		i, ok := at[l.t]
		if !ok {
			i = len(req.V3AndBelowTopics)
			at[l.t] = i
			wire.Extend(&req.V3AndBelowTopics).Name = l.t.name
		}
		t := &req.V3AndBelowTopics[i]
		t.Partitions = append(t.Partitions, l.index)
	}
	return p.coordinated(ctx, cluster.OfTransaction, p.opts.TransactionalID, func(b cluster.Broker) error {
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
}
