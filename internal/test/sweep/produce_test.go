package sweep

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

const unknownNode = -1

// topic is a topic with one partition and one idempotent producer. The producer retries each batch until it is
// acknowledged, so the log holds exactly the records listed here.
type topic struct {
	name          string
	replicas      []int32
	settings      []string
	transactional bool

	id       model.TopicID
	leader   int
	producer *record.Producer
	records  []acknowledged
	// start is the offset below which DeleteRecords has deleted the records.
	start model.Offset
	// lastBatch was acknowledged at lastOffset.
	lastBatch  []byte
	lastOffset model.Offset
	// sacrificed are the offsets whose only copy was damaged, and skipped says that a consumer could not read them.
	sacrificed offsetRange
	skipped    bool
}

type offsetRange struct{ from, end model.Offset }

func (r offsetRange) contains(o model.Offset) bool { return r.from <= o && o < r.end }

// acknowledged is a record. Its value is unique in the cluster, or empty for a tombstone.
type acknowledged struct {
	offset     model.Offset
	key, value string
	state      recordState
}

type recordState string

const (
	committed recordState = "committed"
	aborted   recordState = "aborted"
	open      recordState = "uncommitted"
)

func (t *topic) isCompacted() bool { return slices.Contains(t.settings, compact) }
func (t *topic) isTiered() bool    { return slices.Contains(t.settings, tier) }

func (t *topic) end() model.Offset {
	if len(t.records) == 0 {
		return 0
	}
	return t.records[len(t.records)-1].offset + 1
}

func (t *topic) inTransaction() bool {
	return len(t.records) > 0 && t.records[len(t.records)-1].state == open
}

// askLeader sends a request to a topic's leader once. The leader is looked up again after any error.
func askLeader[R wire.Response](c *cluster, t *topic, q wire.Request, check func(R) error) error {
	if t.leader == unknownNode {
		all, err := c.partitions()
		if err != nil {
			return err
		}
		p, ok := all[t.name]
		if !ok {
			return wire.UnknownTopicOrPartition
		}
		if p.LeaderID < 0 {
			return wire.LeaderNotAvailable
		}
		t.leader = int(p.LeaderID - 1)
	}
	node := t.leader
	r, err := ask[R](c, node, q)
	if err == nil {
		err = check(r)
	}
	if err != nil {
		t.leader = unknownNode
		return fmt.Errorf("%v at node %d: %w", q.Key(), node+1, err)
	}
	return nil
}

// produce appends batches. A transactional producer ends its transaction before some of them, so that the last
// transaction is always open.
func (c *cluster) produce(t *topic, rng *rand.Rand, batches int) error {
	if t.producer == nil {
		if err := c.initProducer(t); err != nil {
			return err
		}
	} else if err := c.checkDeduplication(t); err != nil {
		return err
	}
	for i := range batches {
		if t.inTransaction() && (i == 0 || rng.IntN(3) > 0) {
			if err := c.endTransaction(t, rng.IntN(2) == 0); err != nil {
				return err
			}
		}
		if err := c.append(t, t.randomRecords(rng)); err != nil {
			return err
		}
	}
	return nil
}

// randomRecords returns a batch's records. Keys go out of use over time, so that old segments keep some live records.
func (t *topic) randomRecords(rng *rand.Rand) (records []acknowledged) {
	for range 1 + rng.IntN(3) {
		n := len(t.records) + len(records)
		r := acknowledged{key: fmt.Sprint("key", n/4+rng.IntN(4))}
		if !t.isCompacted() || rng.IntN(5) > 0 {
			r.value = fmt.Sprintf("<%s %d>%s", t.name, n, strings.Repeat(".", rng.IntN(200)))
		}
		records = append(records, r)
	}
	return records
}

func (c *cluster) initProducer(t *topic) error {
	q := wire.NewInitProducerIDRequest()
	q.TransactionalID, q.TransactionTimeoutMs = t.transactionalID(), 900_000
	return askCoordinator(c, transactionCoordinator, t.name, q, func(r *wire.InitProducerIDResponse) error {
		t.producer = &record.Producer{ID: model.ProducerID(r.ProducerID), Epoch: r.ProducerEpoch}
		return errorOf(r.ErrorCode)
	})
}

func (t *topic) transactionalID() *string {
	if t.transactional {
		return &t.name
	}
	return nil
}

func (c *cluster) append(t *topic, records []acknowledged) error {
	b := record.NewBuilder(record.BuilderOptions{Producer: t.producer, Transactional: t.transactional})
	for _, r := range records {
		var value []byte
		if r.value != "" {
			value = []byte(r.value)
		}
		if err := b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Key: []byte(r.key), Value: value}); err != nil {
			return err
		}
	}
	_, batch, err := b.Build(nil)
	if err != nil {
		return err
	}
	offset, err := c.send(t, batch)
	if err != nil {
		return err
	}
	if offset < t.end() || offset > t.end() && !t.transactional { // Markers take offsets, too.
		return violationf("node %d acknowledged a batch at offset %d, but the records end at %d", t.leader+1, offset, t.end())
	}
	for i, r := range records {
		if r.offset, r.state = offset+model.Offset(i), committed; t.transactional {
			r.state = open
		}
		t.records = append(t.records, r)
	}
	t.lastBatch, t.lastOffset = batch, offset
	t.producer = &record.Producer{ID: t.producer.ID, Epoch: t.producer.Epoch, Sequence: t.producer.Sequence + int32(len(records))}
	return nil
}

func (c *cluster) send(t *topic, batch []byte) (offset model.Offset, err error) {
	q := wire.NewProduceRequest()
	q.Acks, q.TimeoutMs, q.TransactionalID = -1, 3000, t.transactionalID()
	data := wire.Extend(&q.TopicData)
	data.TopicID = t.id
	wire.Extend(&data.PartitionData).Records = batch
	err = retry(func() error {
		return askLeader(c, t, q, func(r *wire.ProduceResponse) error {
			p := r.Responses[0].PartitionResponses[0]
			offset = model.Offset(p.BaseOffset)
			return errorOf(p.ErrorCode)
		})
	})
	return offset, err
}

// checkDeduplication sends the last batch again, as a producer does that has missed the response.
func (c *cluster) checkDeduplication(t *topic) error {
	if t.lastBatch == nil {
		return nil
	}
	offset, err := c.send(t, t.lastBatch)
	if err == nil && offset != t.lastOffset {
		return violationf("node %d acknowledged the batch at offset %d again at %d", t.leader+1, t.lastOffset, offset)
	}
	return err
}

func (c *cluster) endTransaction(t *topic, commit bool) error {
	q := &wire.EndTxnRequest{TransactionalID: t.name, ProducerID: int64(t.producer.ID), ProducerEpoch: t.producer.Epoch, Committed: commit}
	return askCoordinator(c, transactionCoordinator, t.name, q, func(r *wire.EndTxnResponse) error {
		if r.ErrorCode != 0 {
			return errorOf(r.ErrorCode)
		}
		t.producer, t.lastBatch = &record.Producer{ID: model.ProducerID(r.ProducerID), Epoch: r.ProducerEpoch}, nil
		for i := len(t.records) - 1; i >= 0 && t.records[i].state == open; i-- {
			if t.records[i].state = aborted; commit {
				t.records[i].state = committed
			}
		}
		return nil
	})
}

func (c *cluster) deleteRecords(t *topic, before model.Offset) error {
	q := wire.NewDeleteRecordsRequest()
	q.TimeoutMs = 3000
	x := wire.Extend(&q.Topics)
	x.Name = t.name
	wire.Extend(&x.Partitions).Offset = int64(before)
	t.start = before
	return retry(func() error {
		return askLeader(c, t, q, func(r *wire.DeleteRecordsResponse) error { return errorOf(r.Topics[0].Partitions[0].ErrorCode) })
	})
}
