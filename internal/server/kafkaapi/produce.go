package kafkaapi

import (
	"errors"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/server/listener"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// acksAll requests a response once the records are committed.
const acksAll = -1

// serveProduce appends batches in arrival order and responds once acks is satisfied.
func (s *session) serveProduce(c *call) {
	x := &s.produce
	defer x.reset()
	if err := x.request.ReadFrom(&s.reader, c.Version); err != nil {
		s.malformed(c.a, c.RequestHeader, err)
		return
	}
	p := s.produces.get()
	if p == nil {
		p = &produceAnswer{session: s}
	}
	s.chargeProduce(c)
	p.begin(c, &x.request)
	x.collect()
	switch id := x.request.TransactionalID; {
	case id == nil:
	case x.transactional && !s.may(c, acl.Write, acl.TransactionalID, *id):
		x.nameless = true
	default:
		x.verdicts = p.verify(c, x)
	}
	for i := range x.wanted {
		p.partition(c, x, &x.wanted[i])
	}
	switch {
	case p.acks == 0 && p.failed:
		p.free()
		s.stats.unanswered(c.Key)
		c.a.Hangup() // With acks=0, this is the only way to signal an error.
	case p.acks == 0:
		p.free()
		s.stats.unanswered(c.Key)
		c.a.Skip()
	case len(p.waits) == 0:
		p.send()
	default:
		p.park(x.request.TimeoutMs)
	}
}

// produceScratch is a request while it is handled.
type produceScratch struct {
	request wire.ProduceRequest
	wanted  []wantedBatch
	topics  places[topicKey]
	found   []*metadata.Topic // Indexed like topics; nil for an unknown topic.
	denied  []bool            // Indexed like topics.
	parts   places[partKey]
	// transactional means that some batch is transactional. txnDenied means that this is not allowed, because the
	// transactional ID is missing or the client is not authorized for it.
	transactional, nameless bool
	verdicts                verdicts // Nil without a transaction.
}

// wantedBatch is one partition of a request.
type wantedBatch struct {
	topic *wire.ProduceRequestTopicProduceData
	in    *wire.ProduceRequestPartitionProduceData
}

type topicKey struct {
	name string
	id   model.TopicID
}

// collect lists the partitions of the request. If one appears twice, the last batch applies, as in Kafka.
func (x *produceScratch) collect() {
	for i := range x.request.TopicData {
		t := &x.request.TopicData[i]
		for j := range t.PartitionData {
			in := &t.PartitionData[j]
			if transactional(in.Records) {
				x.transactional, x.nameless = true, x.request.TransactionalID == nil
			}
			if place, isNew := x.parts.at(partKey{t.Name, t.TopicID, in.Index}); isNew {
				x.wanted = append(x.wanted, wantedBatch{t, in})
			} else {
				x.wanted[place].in = in
			}
		}
	}
}

// transactional reports whether an unvalidated batch is transactional.
func transactional(records []byte) bool {
	b := record.Batch(records)
	return len(b) >= record.HeaderSize && b.Magic() == record.MagicV2 && b.IsTransactional()
}

// reset clears the request and frees the memory of a large one.
func (x *produceScratch) reset() {
	if cap(x.wanted) > keptParts || cap(x.request.TopicData) > keptTopics {
		*x = produceScratch{}
		return
	}
	for i := range x.request.TopicData {
		t := &x.request.TopicData[i]
		clear(t.PartitionData)
		t.Name = ""
	}
	x.request.Reset()
	clear(x.wanted)
	x.wanted, x.transactional, x.nameless, x.verdicts = x.wanted[:0], false, false, nil
	clear(x.found)
	x.found, x.denied = x.found[:0], x.denied[:0]
	x.topics.reset()
	x.parts.reset()
}

// produceAnswer is a Produce response under construction.
type produceAnswer struct {
	session  *session
	call     call
	acks     int16
	response wire.ProduceResponse
	waits    []produceWait
	count    int // Of partitions.
	failed   bool
	deadline time.Time // For other replicas.
	last     time.Time // For this node's disk.
	alarm    alarm
}

// produceWait is a partition whose batch is not committed yet.
type produceWait struct {
	partition *partition.Partition
	end       model.Offset
	epoch     model.Epoch
	topic     int // Where in the response.
	index     int
}

func (p *produceAnswer) begin(c *call, q *wire.ProduceRequest) {
	p.call, p.acks, p.failed = *c, q.Acks, false
	p.call.client = p.session.named(c.client)
	p.call.ClientID = nil // Both aliased the frame.
	p.response.Reset()
	p.waits, p.count = p.waits[:0], 0
}

// partition appends one batch. Names in the response must not alias the frame, because it may be parked.
func (p *produceAnswer) partition(c *call, x *produceScratch, w *wantedBatch) {
	at, isNew := x.topics.at(topicKey{w.topic.Name, w.topic.TopicID})
	if isNew {
		p.begins(c, x, w.topic)
	}
	t := x.found[at]
	p.count++
	out := wire.Extend(&p.response.Responses[at].PartitionResponses)
	out.Index, out.LogStartOffset = w.in.Index, -1
	var err error
	switch {
	case x.nameless:
		err = wire.TransactionalIDAuthorizationFailed
	case x.denied[at]:
		err = wire.TopicAuthorizationFailed
	case t == nil && c.Version >= produceByID:
		err = wire.UnknownTopicID
	case t == nil:
		err = wire.UnknownTopicOrPartition
	default:
		err = p.append(c, x, t, w.in, at, out)
	}
	if err != nil {
		p.refuse(c, out, err)
	}
}

// begins adds a topic to the response.
func (p *produceAnswer) begins(c *call, x *produceScratch, asked *wire.ProduceRequestTopicProduceData) {
	image := p.session.opts.Metadata.Image()
	out := wire.Extend(&p.response.Responses)
	out.TopicID = asked.TopicID
	var t *metadata.Topic
	if c.Version >= produceByID {
		t = image.TopicByID(asked.TopicID)
	} else {
		t = image.Topic(asked.Name)
	}
	if x.found = append(x.found, t); t != nil {
		out.Name = t.Name
	} else {
		out.Name = strings.Clone(asked.Name)
	}
	x.denied = append(x.denied, (t != nil || c.Version < produceByID) && !p.session.mayTopic(c, acl.Write, out.Name))
}

// produceByID is the first Produce that names topics by id (KIP-516).
const produceByID = 13

// append appends one partition's batch.
func (p *produceAnswer) append(c *call, x *produceScratch, t *metadata.Topic, in *wire.ProduceRequestPartitionProduceData, topic int, out *wire.ProduceResponsePartitionProduceResponse) error {
	s := p.session
	if p.acks < acksAll || p.acks > 1 {
		return wire.InvalidRequiredAcks
	}
	if controller.IsInternalTopic(t.Name) && c.client != adminClient {
		return wire.InvalidTopicException
	}
	if in.Index < 0 || int(in.Index) >= len(t.Partitions) {
		return wire.UnknownTopicOrPartition
	}
	replica, err := s.opts.Replicas.Partition(model.Partition{Topic: t.Name, Index: in.Index})
	if err != nil {
		return err
	}
	if s.isSevered() && s.mayBeLedElsewhere(t.Partitions[in.Index]) {
		return wire.NotLeaderOrFollower
	}
	batch, err := record.Single(in.Records)
	if err != nil {
		return err
	}
	if batch.Codec() == record.Zstd && c.Version < zstdProduce {
		return wire.UnsupportedCompressionType
	}
	o := partition.AppendOptions{AcksAll: p.acks == acksAll}
	if batch.IsTransactional() {
		if o.Guard, err = x.verdicts.of(t.Name, in.Index); err != nil {
			return err
		}
	}
	size := len(batch)
	at, err := replica.AppendWith(batch, o, s.opts.Now())
	if err != nil {
		err = leaderFirst(replica, err)
		if tellsStart(code(err)) {
			out.LogStartOffset = int64(replica.Start())
		}
		return err
	}
	out.BaseOffset, out.LogAppendTimeMs, out.LogStartOffset = int64(at.Base), at.LogAppendTime, int64(at.LogStart)
	s.stats.ProducedBatches.Add(1)
	s.stats.ProducedBytes.Add(uint64(size))
	s.stats.ProducedRecords.Add(uint64(at.End - at.Base))
	if p.acks == 0 || p.acks != acksAll && !replica.Config().SyncEach {
		return nil
	}
	switch done, err := replica.Acknowledged(at.End, at.Epoch); {
	case err != nil:
		return err
	case !done:
		p.waits = append(p.waits, produceWait{replica, at.End, at.Epoch, topic, len(p.response.Responses[topic].PartitionResponses) - 1})
	}
	return nil
}

// leaderFirst returns the error for a rejected batch. As in Kafka, a leadership error takes precedence over a
// validation error.
func leaderFirst(replica *partition.Partition, refused error) error {
	if _, err := replica.State(model.NoEpoch); err != nil {
		return err
	}
	return refused
}

// tellsStart reports whether Kafka returns the log start offset with an error. It does so only for errors found
// during batch validation.
func tellsStart(e wire.ErrorCode) bool {
	switch e {
	case wire.CorruptMessage, wire.MessageTooLarge, wire.RecordListTooLarge, wire.NotLeaderOrFollower, wire.KafkaStorageError,
		wire.UnknownTopicOrPartition:
		return false
	}
	return true
}

// zstdProduce is the first Produce that may carry zstd (KIP-110).
const zstdProduce = 7

// adminClient is the client id that may write to internal topics.
const adminClient = "__admin_client"

// refuse sets a partition's error in the response.
func (p *produceAnswer) refuse(c *call, out *wire.ProduceResponsePartitionProduceResponse, err error) {
	p.failed = true
	p.session.stats.ProduceErrors.Add(1)
	out.ErrorCode = p.session.codeOf(err, c)
	p.session.stats.failed(c.Key, wire.ErrorCode(out.ErrorCode))
	out.BaseOffset, out.LogAppendTimeMs = -1, -1
	var (
		r *record.Error
		v *unverified
	)
	switch {
	case errors.As(err, &v):
		out.ErrorMessage = &v.message
	case errors.Is(err, partition.ErrWrongProducerType):
		out.ErrorMessage = new(foreignTopic)
	}
	if !errors.As(err, &r) || !r.Shown {
		return
	}
	out.ErrorMessage = &r.Message
	for _, e := range r.Records {
		x := wire.Extend(&out.RecordErrors)
		x.BatchIndex = e.Index
		if e.Message != "" {
			x.BatchIndexErrorMessage = &e.Message
		}
	}
}

// foreignTopic is the error message for Kafka producers that write to a Dafka topic.
const foreignTopic = "The topic belongs to Dafka producers, whose sequences are its offsets: nobody else can write to it."

// leastProduceWait is the minimum time allowed for the leader's own disk. The client's timeout applies to
// replication; a Kafka leader that is configured to fsync does so before it checks the timeout.
const leastProduceWait = 5 * time.Second

// park waits for the high watermarks to pass the appended batches.
func (p *produceAnswer) park(timeoutMs int32) {
	d := time.Duration(max(0, timeoutMs)) * time.Millisecond
	now := p.session.opts.Now()
	p.call.park(now)
	p.deadline, p.last = now.Add(d), now.Add(max(d, leastProduceWait))
	p.alarm.set(d, p.call.a)
	done := false
	for _, w := range p.waits {
		if !w.partition.AwaitCommitted(w.end, w.epoch, p.call.a) {
			done = true
		}
	}
	p.call.a.Park(p)
	if done {
		p.call.a.Wake()
	}
}

// Poll looks which of the waits have ended. See [listener.Pending].
func (p *produceAnswer) Poll(*listener.Answer) {
	now := p.session.opts.Now()
	overdue, ends := !now.Before(p.deadline), !now.Before(p.last)
	left := p.waits[:0]
	for _, w := range p.waits {
		done, err := w.partition.Acknowledged(w.end, w.epoch)
		if !done && err == nil {
			if !ends && !(overdue && w.partition.HasRecordsBefore(w.end)) {
				left = append(left, w)
				continue
			}
			w.partition.CancelAwaitCommitted(p.call.a)
			err = wire.RequestTimedOut // The records remain in the log.
		}
		if err != nil {
			out := &p.response.Responses[w.topic].PartitionResponses[w.index]
			p.failed = true
			out.ErrorCode = p.session.codeOf(err, &p.call)
			p.session.stats.ProduceErrors.Add(1)
			p.session.stats.failed(p.call.Key, wire.ErrorCode(out.ErrorCode))
		}
	}
	p.waits = left
	if len(left) == 0 {
		p.alarm.stop()
		p.send()
	} else if overdue {
		p.alarm.set(p.last.Sub(now), p.call.a)
	}
}

// Cancel forgets the waits of a connection that has ended.
func (p *produceAnswer) Cancel() {
	p.session.stats.unanswered(p.call.Key)
	p.alarm.stop()
	for _, w := range p.waits {
		w.partition.CancelAwaitCommitted(p.call.a)
	}
}

func (p *produceAnswer) send() {
	s := p.session
	p.nameLeaders()
	s.reply(&p.call, &p.response)
	p.free()
}

func (p *produceAnswer) free() {
	clear(p.waits)
	p.waits = p.waits[:0]
	if len(p.response.Responses) <= keptTopics && p.count <= keptParts {
		p.session.produces.put(p)
	}
}

// keptTopics is the most topics that a request may have for its memory to be reused.
const keptTopics = 64
