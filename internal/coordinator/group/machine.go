package group

import (
	"cmp"
	"math"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// Machine is the coordinator of the groups of one shard.
type Machine struct {
	opts     Options
	settings config.Groups
	image    *metadata.Image

	// Durable state, built from the log by Apply. Groups have volatile parts too.
	groups  map[string]*group
	pending map[model.ProducerID]transaction
	order   uint64 // The sequence number of the last offset record.
	bytes   int    // The memory of all durable and volatile state: see memory.go.

	soft

	// What Handle returns, and its memory.
	script   script
	producer *record.Producer
	marker   *coordinator.Marker
	replies  []coordinator.Reply
	sends    []any
	batches  []coordinator.Batch
	reader   wire.Reader // Of Apply.
	keys     keys
	wants    []want
}

// group is the durable and volatile state of one group.
type group struct {
	id string

	// Durable state.
	offsets  offsets
	open     open
	record   *wire.GroupMetadataRecordValue // Of a classic group.
	consumer *consumer
	held     int // The memory of pending transactional offsets, in bytes.
	mostHeld int // The peak of held.

	// Volatile state.
	classic    *classic
	watch      *watch // Of a consumer group.
	unrecorded uint64 // Its number among the unrecorded groups, or 0.
	doomed     bool   // The group is dropped with its last record.
}

var _ coordinator.Machine = (*Machine)(nil)

// New returns a machine without groups.
func New(o Options) *Machine {
	if o.MaxBatch <= 0 {
		o.MaxBatch = 1 << 20
	}
	if o.Image == nil {
		o.Image = metadata.Empty()
	}
	m := &Machine{
		opts: o, settings: usable(o.Settings), image: o.Image, groups: map[string]*group{}, pending: map[model.ProducerID]transaction{},
		soft: newSoft(),
	}
	m.newTopics = m.version()
	return m
}

// Handle implements [coordinator.Machine]. The returned batches are valid until the next call.
func (m *Machine) Handle(now time.Time, to coordinator.Token, in any) coordinator.Effects {
	m.begin(now)
	switch in := in.(type) {
	case nil:
		m.ring()
	case Request:
		m.request(to, &in)
	case Marker:
		m.endTransaction(to, in)
	case News:
		m.news(in)
	}
	return m.finish()
}

func (m *Machine) begin(now time.Time) {
	m.look(now)
	if cap(m.script.memory) > keptMemory { // There may be a hundred shards.
		m.script, m.keys, m.batches = script{}, keys{}, nil
		m.reader.Reset(nil)
	}
	m.script.reset()
	m.producer, m.marker, m.replies, m.sends = nil, nil, nil, nil
}

// finish turns the written records into batches, splitting them if needed. The offsets of one commit are never
// split. If a crash leaves only part of a group's records, its members rejoin or are reassigned.
func (m *Machine) finish() coordinator.Effects {
	e := coordinator.Effects{Replies: m.replies, Sends: m.sends}
	m.batches = m.batches[:0]
	switch records := m.script.records; {
	case m.marker != nil:
		m.batches = append(m.batches, coordinator.Batch{Producer: m.producer, Marker: m.marker})
	case m.producer != nil:
		m.batches = append(m.batches, coordinator.Batch{Records: records, Producer: m.producer})
	case m.fits():
		if len(records) > 0 {
			m.batches = append(m.batches, coordinator.Batch{Records: records})
		}
	default:
		m.cut(records)
	}
	e.Batches = m.batches
	return e
}

// fits reports whether what was written is small enough for one batch.
func (m *Machine) fits() bool { return m.script.bytes+record.HeaderSize <= m.opts.MaxBatch }

// eachFits reports whether each written record fits a batch. If not, it sends TooLarge to the node, because the
// client's error gives no reason.
func (m *Machine) eachFits(group string) bool {
	if m.script.largest+record.HeaderSize <= m.opts.MaxBatch {
		return true
	}
	m.sends = append(m.sends, TooLarge{Group: group, Bytes: m.script.largest, Limit: m.opts.MaxBatch - record.HeaderSize})
	return false
}

// TooLarge is sent when a group's record exceeds the batch size and is not written. A member's assignment is one
// record, which holds about 35,000 partitions of as many topics.
type TooLarge struct {
	Group        string
	Bytes, Limit int
}

func (m *Machine) cut(records []coordinator.Record) {
	first, bytes := 0, record.HeaderSize
	for i, r := range records {
		size := len(r.Key) + len(r.Value) + recordOverhead
		if i > first && bytes+size > m.opts.MaxBatch {
			m.batches = append(m.batches, coordinator.Batch{Records: records[first:i]})
			first, bytes = i, record.HeaderSize
		}
		bytes += size
	}
	m.batches = append(m.batches, coordinator.Batch{Records: records[first:]})
}

// reply queues the reply to an input, if it wants one.
func (m *Machine) reply(to coordinator.Token, answer any) {
	if to != 0 {
		m.replies = append(m.replies, coordinator.Reply{To: to, Answer: answer})
	}
}

// request dispatches a request by API.
func (m *Machine) request(to coordinator.Token, q *Request) {
	switch body := q.Body.(type) {
	case *wire.OffsetCommitRequest:
		m.reply(to, m.commit(q, body))
	case *wire.HeartbeatRequest:
		m.reply(to, m.heartbeat(body))
	case *wire.ConsumerGroupHeartbeatRequest:
		m.reply(to, m.consumerHeartbeat(q, body))
	case *wire.OffsetFetchRequest:
		m.reply(to, m.fetch(q, body))
	case *wire.TxnOffsetCommitRequest:
		m.reply(to, m.txnCommit(q, body))
	case *wire.JoinGroupRequest:
		m.join(parked{to, q.Version}, q, body)
	case *wire.SyncGroupRequest:
		m.sync(to, q, body)
	case *wire.LeaveGroupRequest:
		m.reply(to, m.leave(q, body))
	case *wire.OffsetDeleteRequest:
		m.reply(to, m.deleteOffsets(body))
	case *wire.ListGroupsRequest:
		m.reply(to, m.list(body))
	case *wire.DescribeGroupsRequest:
		m.reply(to, m.describe(q, body))
	case *wire.DeleteGroupsRequest:
		m.reply(to, m.deleteGroups(body))
	case *wire.ConsumerGroupDescribeRequest:
		m.reply(to, m.consumerDescribe(body))
	default:
		m.reply(to, wire.UnknownServerError)
	}
}

// usable fills in Kafka's defaults where zero would make no sense.
func usable(s config.Groups) config.Groups {
	s.MaxSessionTimeout = cmp.Or(s.MaxSessionTimeout, 30*time.Minute)
	s.MaxSize, s.ConsumerMaxSize = cmp.Or(s.MaxSize, math.MaxInt32), cmp.Or(s.ConsumerMaxSize, math.MaxInt32)
	s.OffsetsRetention, s.OffsetsCheck = cmp.Or(s.OffsetsRetention, 7*24*time.Hour), cmp.Or(s.OffsetsCheck, 10*time.Minute)
	s.ConsumerSession, s.ConsumerHeartbeat = cmp.Or(s.ConsumerSession, 45*time.Second), cmp.Or(s.ConsumerHeartbeat, 5*time.Second)
	s.MaxConsumerSession, s.MaxHeartbeat = cmp.Or(s.MaxConsumerSession, time.Minute), cmp.Or(s.MaxHeartbeat, 15*time.Second)
	s.MaxAssignment = cmp.Or(s.MaxAssignment, 15*time.Second)
	s.MetadataMaxBytes = cmp.Or(s.MetadataMaxBytes, 4096)
	s.RegexRefresh, s.MigrationPolicy = cmp.Or(s.RegexRefresh, 10*time.Minute), cmp.Or(s.MigrationPolicy, "bidirectional")
	if len(s.Assignors) == 0 {
		s.Assignors = []string{uniform, ranges}
	}
	return s
}

// version returns the version of the current metadata image: the offset of its last record, as in Kafka.
func (m *Machine) version() int64 { return int64(m.image.End()) - 1 }

// group returns a group, or nil if it is unknown.
func (m *Machine) group(id string) *group { return m.groups[id] }
