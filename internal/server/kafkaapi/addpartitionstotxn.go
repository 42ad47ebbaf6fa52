package kafkaapi

import (
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

// firstBatchedAdd is the first AddPartitionsToTxn that brokers send, for
// several transactions at once (KIP-890).
const firstBatchedAdd = 4

func (h *txnHandler) addPartitionsToTxn(c *call, q *wire.AddPartitionsToTxnRequest) {
	if c.Version >= firstBatchedAdd {
		h.addForBrokers(c, q)
		return
	}
	rejected := func(e wire.ErrorCode) wire.Response {
		r := wire.NewAddPartitionsToTxnResponse()
		r.ResultsByTopicV3AndBelow = addResults(q.V3AndBelowTopics, func(string, int32) wire.ErrorCode { return e })
		return r
	}
	if !h.auth.authorize(c, acl.Write, acl.TransactionalID, q.V3AndBelowTransactionalID) {
		h.responder.reply(c, rejected(wire.TransactionalIDAuthorizationFailed))
		return
	}
	if unknown := h.unknownPartitions(c, q.V3AndBelowTopics); unknown != nil {
		r := wire.NewAddPartitionsToTxnResponse()
		r.ResultsByTopicV3AndBelow = addResults(q.V3AndBelowTopics, unknown)
		h.responder.reply(c, r)
		return
	}
	h.submitToTxn(c, q.V3AndBelowTransactionalID, txnInput(c, q), rejected)
}

// unknownPartitions returns per-partition errors if any partition is unknown, unauthorized or read-only, in which case none is
// attempted. Otherwise it returns nil.
func (h *txnHandler) unknownPartitions(c *call, topics []wire.AddPartitionsToTxnRequestAddPartitionsToTxnTopic) func(string, int32) wire.ErrorCode {
	image := h.image()
	denied, missing := map[string]wire.ErrorCode{}, false
	for i := range topics {
		if name := topics[i].Name; c.Version < firstBatchedAdd && (metadata.IsInternalTopic(name) || !h.auth.authorizeTopic(c, acl.Write, name)) {
			denied[name] = wire.TopicAuthorizationFailed
			continue
		} else if image.MirrorState(image.Topic(name)).IsReadOnly() {
			denied[name] = wire.PolicyViolation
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
		case denied[topic] != wire.None:
			return denied[topic]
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

// addForBrokers handles a broker's request, which adds partitions to several transactions or verifies them.
func (h *txnHandler) addForBrokers(c *call, q *wire.AddPartitionsToTxnRequest) {
	if !h.auth.actsForCluster(c) && !h.auth.authorizeCluster(c, acl.ClusterAction) {
		r := wire.NewAddPartitionsToTxnResponse()
		r.ErrorCode = int16(wire.ClusterAuthorizationFailed)
		h.responder.reply(c, r)
		return
	}
	results := make([]wire.AddPartitionsToTxnResponseAddPartitionsToTxnResult, len(q.Transactions))
	var inputs []shardInput
	var requested []int
	for i := range q.Transactions {
		t := &q.Transactions[i]
		results[i].TransactionalID = t.TransactionalID
		shard := h.txnShard(t.TransactionalID)
		switch unknown := h.unknownPartitions(c, t.Topics); {
		case unknown != nil:
			results[i].TopicResults = addResults(t.Topics, unknown)
		case shard < 0:
			results[i].TopicResults = addResults(t.Topics, func(string, int32) wire.ErrorCode { return wire.NotCoordinator })
		default:
			one := wire.NewAddPartitionsToTxnRequest()
			one.Transactions = q.Transactions[i : i+1]
			inputs, requested = append(inputs, shardInput{shard, txnInput(c, one)}), append(requested, i)
		}
	}
	h.responder.submitAll(c, h.txnCoordinator, inputs, func(got []any, errs []error) wire.Response {
		for n, i := range requested {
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
