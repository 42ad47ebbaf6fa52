package kafkaapi

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/coordinator/txn"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// support is a client's level of support for KIP-890.
type support uint8

const (
	oldErrors     support = iota
	knowsAbort            // It understands TRANSACTION_ABORTABLE.
	addsByWriting         // Its writes add partitions implicitly.
)

func supportOf(version, abort, adds int16) support {
	switch {
	case version >= adds:
		return addsByWriting
	case version >= abort:
		return knowsAbort
	}
	return oldErrors
}

// brokersAdd is the AddPartitionsToTxn version that brokers send.
const brokersAdd = 5

// addQuestion builds the request that verifies that partitions are in a transaction, or adds them.
func addQuestion(id string, producer int64, epoch int16, by support, partitions []model.Partition) txn.Request {
	q := wire.NewAddPartitionsToTxnRequest()
	t := wire.Extend(&q.Transactions)
	t.TransactionalID, t.ProducerID, t.ProducerEpoch, t.VerifyOnly = id, producer, epoch, by != addsByWriting
	for _, p := range partitions {
		if n := len(t.Topics); n == 0 || t.Topics[n-1].Name != p.Topic {
			wire.Extend(&t.Topics).Name = p.Topic
		}
		last := &t.Topics[len(t.Topics)-1]
		last.Partitions = append(last.Partitions, p.Index)
	}
	return txn.Request{Body: q, Version: brokersAdd}
}

// submitAdded gives an addQuestion to the shard of a transaction, on whichever node that
// is.
func (s *session) submitAdded(shard int32, question txn.Request, done coordinator.Done) error {
	leader := s.opts.Self
	if t := s.opts.Metadata.Image().Topic(controller.TransactionsTopic); t != nil {
		leader = t.Partitions[shard].Leader
	}
	if leader == s.opts.Self || s.opts.Cluster == nil {
		return s.opts.Transactions.Submit(shard, question, done)
	}
	if leader == model.NoNode {
		return coordinator.ErrUnavailable
	}
	s.serving.Go(func() {
		ctx, cancel := context.WithTimeout(s.ctx, s.opts.Config.RequestTimeout())
		defer cancel()
		answer, err := s.opts.Cluster.AskNode(ctx, leader, question.Body)
		if err != nil {
			err = wire.NetworkException
		}
		done(answer, err)
	})
	return nil
}

// addedCode returns the result of an addQuestion with one partition.
func addedCode(answer any, err error, by support) wire.ErrorCode {
	codes := addedCodes(answer, err, by)
	if len(codes) != 1 {
		return wire.UnknownServerError
	}
	return codes[0]
}

// addedCodes returns the results of an addQuestion in request order, translated for the client. A shard error
// yields one code for all partitions.
func addedCodes(answer any, err error, by support) (codes []wire.ErrorCode) {
	if err != nil {
		return []wire.ErrorCode{code(err)}
	}
	for _, t := range answer.(*wire.AddPartitionsToTxnResponse).ResultsByTransaction {
		for i := range t.TopicResults {
			for j := range t.TopicResults[i].ResultsByPartition {
				codes = append(codes, clientCode(wire.ErrorCode(t.TopicResults[i].ResultsByPartition[j].PartitionErrorCode), by))
			}
		}
	}
	return codes
}

// clientCode translates a coordinator's error code into one that the producer understands.
func clientCode(e wire.ErrorCode, by support) wire.ErrorCode {
	switch {
	case e == wire.ProducerFenced:
		return wire.InvalidProducerEpoch
	case e == wire.TransactionAbortable && by == oldErrors:
		return wire.InvalidTxnState
	}
	return e
}
