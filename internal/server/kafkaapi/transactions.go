package kafkaapi

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/coordinator/txn"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// txnQuestion builds the input for a transactional ID's shard.
func txnQuestion(c *call, body wire.Request) txn.Request {
	return txn.Request{Body: body, Version: c.Version, Bytes: readBytes * c.bytes}
}

// askProducer is askTxn after checking WRITE on the transactional ID.
func (s *session) askProducer(c *call, id string, in txn.Request, refused func(wire.ErrorCode) wire.Response) {
	if !s.may(c, acl.Write, acl.TransactionalID, id) {
		s.reply(c, refused(wire.TransactionalIDAuthorizationFailed))
		return
	}
	s.askTxn(c, id, in, refused)
}

// askTxn gives a request to the shard of a transactional id.
func (s *session) askTxn(c *call, id string, in txn.Request, refused func(wire.ErrorCode) wire.Response) {
	shard := s.txnShard(id)
	if shard < 0 {
		s.reply(c, refused(wire.NotCoordinator))
		return
	}
	s.ask(c, s.opts.Transactions, shard, in, refused)
}

// initProducerID assigns a producer ID: directly for an idempotent producer, through the coordinator for a
// transactional one.
func (s *session) initProducerID(c *call, q *wire.InitProducerIDRequest) {
	refused := func(e wire.ErrorCode) wire.Response {
		r := wire.NewInitProducerIDResponse()
		r.ErrorCode, r.ProducerEpoch = int16(e), -1
		return r
	}
	switch {
	case q.TransactionalID != nil && !s.may(c, acl.Write, acl.TransactionalID, *q.TransactionalID):
		s.reply(c, refused(wire.TransactionalIDAuthorizationFailed))
	case q.TransactionalID != nil && q.Enable2Pc && !s.may(c, acl.TwoPhaseCommit, acl.TransactionalID, *q.TransactionalID):
		s.reply(c, refused(wire.TransactionalIDAuthorizationFailed))
	case q.TransactionalID == nil && !s.mayWriteSomewhere(c):
		s.reply(c, refused(wire.ClusterAuthorizationFailed))
	case (q.ProducerID == -1) != (q.ProducerEpoch == -1): // One without the other.
		s.reply(c, refused(wire.InvalidRequest))
	case q.TransactionalID == nil:
		s.reply(c, s.idempotentProducer(c, refused))
	case *q.TransactionalID == "":
		s.reply(c, refused(wire.InvalidRequest))
	default:
		s.askTxn(c, *q.TransactionalID, txnQuestion(c, q), refused)
	}
}

func (s *session) idempotentProducer(c *call, refused func(wire.ErrorCode) wire.Response) wire.Response {
	id, err := s.newProducerID()
	if err != nil {
		return refused(wire.ErrorCode(s.codeOf(err, c)))
	}
	r := wire.NewInitProducerIDResponse()
	r.ProducerID, r.ProducerEpoch = int64(id), 0
	return r
}

// firstBatchedAdd is the first AddPartitionsToTxn that brokers send, for
// several transactions at once (KIP-890).
const firstBatchedAdd = 4

func (s *session) addPartitionsToTxn(c *call, q *wire.AddPartitionsToTxnRequest) {
	if c.Version >= firstBatchedAdd {
		s.addForBrokers(c, q)
		return
	}
	refused := func(e wire.ErrorCode) wire.Response {
		r := wire.NewAddPartitionsToTxnResponse()
		r.ResultsByTopicV3AndBelow = addResults(q.V3AndBelowTopics, func(string, int32) wire.ErrorCode { return e })
		return r
	}
	if !s.may(c, acl.Write, acl.TransactionalID, q.V3AndBelowTransactionalID) {
		s.reply(c, refused(wire.TransactionalIDAuthorizationFailed))
		return
	}
	if unknown := s.unknownPartitions(c, q.V3AndBelowTopics); unknown != nil {
		r := wire.NewAddPartitionsToTxnResponse()
		r.ResultsByTopicV3AndBelow = addResults(q.V3AndBelowTopics, unknown)
		s.reply(c, r)
		return
	}
	s.askTxn(c, q.V3AndBelowTransactionalID, txnQuestion(c, q), refused)
}

// unknownPartitions returns per-partition errors if any partition is unknown or unauthorized, in which case none is
// attempted. Otherwise it returns nil.
func (s *session) unknownPartitions(c *call, topics []wire.AddPartitionsToTxnRequestAddPartitionsToTxnTopic) func(string, int32) wire.ErrorCode {
	image := s.opts.Metadata.Image()
	denied, missing := map[string]bool{}, false
	for i := range topics {
		if name := topics[i].Name; c.Version < firstBatchedAdd && (controller.IsInternalTopic(name) || !s.mayTopic(c, acl.Write, name)) {
			denied[name] = true
			continue
		}
		for _, p := range topics[i].Partitions {
			missing = missing || !exists(image, topics[i].Name, p)
		}
	}
	if !missing && len(denied) == 0 {
		return nil
	}
	return func(topic string, p int32) wire.ErrorCode {
		switch {
		case denied[topic]:
			return wire.TopicAuthorizationFailed
		case exists(image, topic, p):
			return wire.OperationNotAttempted
		}
		return wire.UnknownTopicOrPartition
	}
}

func exists(image *metadata.Image, topic string, partition int32) bool {
	t := image.Topic(topic)
	return t != nil && partition >= 0 && int(partition) < len(t.Partitions)
}

// addResults builds a result for each partition.
func addResults(topics []wire.AddPartitionsToTxnRequestAddPartitionsToTxnTopic, code func(topic string, partition int32) wire.ErrorCode) (out []wire.AddPartitionsToTxnResponseAddPartitionsToTxnTopicResult) {
	for i := range topics {
		x := wire.Extend(&out)
		x.Name = topics[i].Name
		for _, p := range topics[i].Partitions {
			y := wire.Extend(&x.ResultsByPartition)
			y.PartitionIndex, y.PartitionErrorCode = p, int16(code(topics[i].Name, p))
		}
	}
	return out
}

// addForBrokers adds to, or verifies, several transactions.
func (s *session) addForBrokers(c *call, q *wire.AddPartitionsToTxnRequest) {
	if !s.actsForCluster(c) && !s.mayCluster(c, acl.ClusterAction) {
		r := wire.NewAddPartitionsToTxnResponse()
		r.ErrorCode = int16(wire.ClusterAuthorizationFailed)
		s.reply(c, r)
		return
	}
	results := make([]wire.AddPartitionsToTxnResponseAddPartitionsToTxnResult, len(q.Transactions))
	var questions []question
	var asked []int
	for i := range q.Transactions {
		t := &q.Transactions[i]
		results[i].TransactionalID = t.TransactionalID
		shard := s.txnShard(t.TransactionalID)
		switch unknown := s.unknownPartitions(c, t.Topics); {
		case unknown != nil:
			results[i].TopicResults = addResults(t.Topics, unknown)
		case shard < 0:
			results[i].TopicResults = addResults(t.Topics, func(string, int32) wire.ErrorCode { return wire.NotCoordinator })
		default:
			one := wire.NewAddPartitionsToTxnRequest()
			one.Transactions = q.Transactions[i : i+1]
			questions, asked = append(questions, question{shard, txnQuestion(c, one)}), append(asked, i)
		}
	}
	s.askAll(c, s.opts.Transactions, questions, func(got []any, errs []error) wire.Response {
		for n, i := range asked {
			if errs[n] != nil {
				results[i].TopicResults = addResults(q.Transactions[i].Topics, func(string, int32) wire.ErrorCode { return code(errs[n]) })
				continue
			}
			if of := got[n].(*wire.AddPartitionsToTxnResponse).ResultsByTransaction; len(of) == 1 {
				results[i] = of[0]
			}
		}
		r := wire.NewAddPartitionsToTxnResponse()
		r.ResultsByTransaction = results
		return r
	})
}

func (s *session) addOffsetsToTxn(c *call, q *wire.AddOffsetsToTxnRequest) {
	refused := func(e wire.ErrorCode) wire.Response {
		r := wire.NewAddOffsetsToTxnResponse()
		r.ErrorCode = int16(e)
		return r
	}
	switch {
	case !s.may(c, acl.Write, acl.TransactionalID, q.TransactionalID):
		s.reply(c, refused(wire.TransactionalIDAuthorizationFailed))
		return
	case !s.may(c, acl.Read, acl.Group, q.GroupID):
		s.reply(c, refused(wire.GroupAuthorizationFailed))
		return
	}
	t, err := s.stateTopic(controller.OffsetsTopic)
	if err != nil {
		s.reply(c, refused(code(err)))
		return
	}
	in := txnQuestion(c, q)
	in.Partition = model.Partition{Topic: t.Name, Index: coordinator.Partition(q.GroupID, int32(len(t.Partitions)))}
	s.askTxn(c, q.TransactionalID, in, refused)
}

func (s *session) endTxn(c *call, q *wire.EndTxnRequest) {
	s.askProducer(c, q.TransactionalID, txnQuestion(c, q), func(e wire.ErrorCode) wire.Response {
		r := wire.NewEndTxnResponse()
		r.ErrorCode = int16(e)
		return r
	})
}

// listTransactions queries all shards. It applies the transactional ID pattern itself, because matching many long
// IDs would block a shard.
func (s *session) listTransactions(c *call, q *wire.ListTransactionsRequest) {
	// An empty state machine validates the filters.
	whole := txn.New(txn.Options{}).Handle(s.opts.Now(), 1, txnQuestion(c, q)).Replies[0].Response.(*wire.ListTransactionsResponse)
	matches, err := txn.Matcher(q)
	if whole.ErrorCode != 0 || err != nil {
		s.reply(c, whole)
		return
	}
	of := *c
	all := *q
	all.TransactionalIDPattern = nil
	var questions []question
	for _, shard := range s.opts.Transactions.Shards() {
		questions = append(questions, question{shard, txnQuestion(c, &all)})
	}
	s.askAll(c, s.opts.Transactions, questions, func(got []any, errs []error) wire.Response {
		for i := range got {
			if errs[i] != nil {
				whole.ErrorCode = int16(code(errs[i]))
				whole.TransactionStates = nil
				return whole
			}
			for _, x := range got[i].(*wire.ListTransactionsResponse).TransactionStates {
				if matches(x.TransactionalID) && s.sees(&of, acl.TransactionalID, x.TransactionalID) {
					whole.TransactionStates = append(whole.TransactionStates, x)
				}
			}
		}
		return whole
	})
}

// describeTransactions asks the shard of each transactional id.
func (s *session) describeTransactions(c *call, q *wire.DescribeTransactionsRequest) {
	q.TransactionalIDs = unique(q.TransactionalIDs)
	r := wire.NewDescribeTransactionsResponse()
	var questions []question
	var asked []int
	for i, id := range q.TransactionalIDs {
		x := wire.Extend(&r.TransactionStates)
		x.TransactionalID = id
		shard := s.txnShard(id)
		switch {
		case !s.may(c, acl.Describe, acl.TransactionalID, id):
			x.ErrorCode = int16(wire.TransactionalIDAuthorizationFailed)
		case id == "":
			x.ErrorCode = int16(wire.InvalidRequest)
		case shard < 0:
			x.ErrorCode = int16(wire.NotCoordinator)
		default:
			one := wire.NewDescribeTransactionsRequest()
			one.TransactionalIDs = q.TransactionalIDs[i : i+1]
			questions, asked = append(questions, question{shard, txnQuestion(c, one)}), append(asked, i)
		}
	}
	sees := s.looker(c)
	s.askAll(c, s.opts.Transactions, questions, func(got []any, errs []error) wire.Response {
		for n, i := range asked {
			if errs[n] != nil {
				r.TransactionStates[i].ErrorCode = int16(code(errs[n]))
				continue
			}
			if of := got[n].(*wire.DescribeTransactionsResponse).TransactionStates; len(of) == 1 {
				if sees != nil {
					of[0].Topics = slices.DeleteFunc(of[0].Topics, func(t wire.DescribeTransactionsResponseTopicData) bool { return !sees(t.Topic) })
				}
				r.TransactionStates[i] = of[0]
			}
		}
		return r
	})
}
