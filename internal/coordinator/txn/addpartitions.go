package txn

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// addRequest is a request, from a client or a broker, to add partitions to a transaction.
type addRequest struct {
	id       string
	producer producerIdentity
	topics   []wire.AddPartitionsToTxnRequestAddPartitionsToTxnTopic
	// version is the transaction version that the request implies.
	version int16
}

// addPartitions handles AddPartitionsToTxn. It adds partitions to a transaction, or verifies for a broker that they
// are already in it.
func (m *Machine) addPartitions(now time.Time, q *wire.AddPartitionsToTxnRequest, version int16) wire.Response {
	r := wire.NewAddPartitionsToTxnResponse()
	if version < firstBrokerAddVersion {
		a := addRequest{q.V3AndBelowTransactionalID, producerIdentity{model.ProducerID(q.V3AndBelowProducerID), q.V3AndBelowProducerEpoch}, q.V3AndBelowTopics, 0}
		code := fencedCodeFor(m.add(now, &a), version, 2)
		r.ResultsByTopicV3AndBelow = partitionResults(a.topics, func(string, int32) int16 { return code })
		return r
	}
	for i := range q.Transactions[:min(1, len(q.Transactions))] {
		x := &q.Transactions[i]
		a := addRequest{x.TransactionalID, producerIdentity{model.ProducerID(x.ProducerID), x.ProducerEpoch}, x.Topics, transactionV2}
		out := wire.Extend(&r.ResultsByTransaction)
		out.TransactionalID = x.TransactionalID
		if x.VerifyOnly {
			out.TopicResults = m.verify(&a)
			continue
		}
		code := int16(m.add(now, &a))
		out.TopicResults = partitionResults(a.topics, func(string, int32) int16 { return code })
	}
	return r
}

// firstBrokerAddVersion is the first AddPartitionsToTxn that only brokers send (KIP-890).
const firstBrokerAddVersion = 4

// addOffsets puts a group's partition of __consumer_offsets into a transaction.
func (m *Machine) addOffsets(now time.Time, body *wire.AddOffsetsToTxnRequest, q *Request) wire.Response {
	r := wire.NewAddOffsetsToTxnResponse()
	a := addRequest{body.TransactionalID, producerIdentity{model.ProducerID(body.ProducerID), body.ProducerEpoch}, []wire.AddPartitionsToTxnRequestAddPartitionsToTxnTopic{
		{Name: q.Partition.Topic, Partitions: []int32{q.Partition.Index}},
	}, 0}
	r.ErrorCode = fencedCodeFor(m.add(now, &a), q.Version, 2)
	return r
}

// partitionResults builds a result for each partition.
func partitionResults(requested []wire.AddPartitionsToTxnRequestAddPartitionsToTxnTopic, code func(topic string, partition int32) int16) []wire.AddPartitionsToTxnResponseAddPartitionsToTxnTopicResult {
	out := make([]wire.AddPartitionsToTxnResponseAddPartitionsToTxnTopicResult, len(requested))
	for i, t := range requested {
		out[i].Name = t.Name
		out[i].ResultsByPartition = make([]wire.AddPartitionsToTxnResponseAddPartitionsToTxnPartitionResult, len(t.Partitions))
		for j, p := range t.Partitions {
			out[i].ResultsByPartition[j] = wire.AddPartitionsToTxnResponseAddPartitionsToTxnPartitionResult{
				PartitionIndex: p, PartitionErrorCode: code(t.Name, p),
			}
		}
	}
	return out
}

// verify reports which partitions are in a producer's open transaction. A broker checks this before it accepts the
// transaction's first records.
func (m *Machine) verify(a *addRequest) []wire.AddPartitionsToTxnResponseAddPartitionsToTxnTopicResult {
	e, code := m.find(a.id)
	if code == wire.None {
		code = e.checkProducer(a.producer)
	}
	if code == wire.None && e.status.prepared() {
		code = wire.ConcurrentTransactions
	}
	return partitionResults(a.topics, func(topic string, partition int32) int16 {
		if code == wire.None && !e.topics.has(topic, partition) {
			return int16(wire.TransactionAbortable)
		}
		return int16(code)
	})
}

// find looks for a transactional id.
func (m *Machine) find(id string) (*entry, wire.ErrorCode) {
	switch e := m.ids[id]; {
	case id == "":
		return nil, wire.InvalidRequest
	case e == nil:
		return nil, wire.InvalidProducerIDMapping
	default:
		return e, wire.None
	}
}

// checkProducer checks that a producer currently owns the transactional ID.
func (e *entry) checkProducer(p producerIdentity) wire.ErrorCode {
	switch {
	case e.producer != p.id:
		return wire.InvalidProducerIDMapping
	case e.epoch != p.epoch:
		return wire.ProducerFenced
	}
	return wire.None
}

// add adds partitions to the transaction, starting the transaction if necessary.
func (m *Machine) add(now time.Time, a *addRequest) wire.ErrorCode {
	e, code := m.find(a.id)
	switch {
	case code != wire.None:
		return code
	case e.status.prepared(): // Pending markers take precedence over other errors, as in endV2.
		return wire.ConcurrentTransactions
	}
	if code := e.checkProducer(a.producer); code != wire.None {
		return code
	}
	merged, grown := e.topics.with(a.topics)
	if e.status == ongoing && !grown {
		return wire.None
	}
	switch {
	case grown && !m.fits(e.id, merged):
		return wire.UnknownServerError // Kafka's error for a record that is too large for its log.
	case grown && !m.opts.Memory.Fits(merged.cost()-e.peakBytes, true):
		return wire.PolicyViolation
	}
	t := e.transaction
	if e.status != ongoing {
		t.started = m.stamp(now)
	}
	t.status, t.topics, t.previous, t.updated, t.version = ongoing, merged, e.producer, m.stamp(now), a.version
	m.write(e.id, &t)
	return wire.None
}

// with returns t merged with more, and whether any partition is new. The result may share memory with both.
func (t topicPartitions) with(more []wire.AddPartitionsToTxnRequestAddPartitionsToTxnTopic) (merged topicPartitions, grown bool) {
	for _, x := range more {
		for _, p := range x.Partitions {
			grown = grown || !t.has(x.Name, p)
		}
	}
	if !grown {
		return t, false
	}
	merged = make(topicPartitions, 0, len(t)+len(more))
	for _, x := range t {
		merged = append(merged, wire.TransactionLogRecordValuePartitionsSchema{Topic: x.Topic, PartitionIDs: slices.Clone(x.PartitionIDs)})
	}
	for _, x := range more {
		if len(x.Partitions) > 0 {
			merged = append(merged, wire.TransactionLogRecordValuePartitionsSchema{Topic: x.Name, PartitionIDs: slices.Clone(x.Partitions)})
		}
	}
	return merged.sorted(), true
}
