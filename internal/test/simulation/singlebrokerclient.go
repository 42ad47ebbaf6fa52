package simulation

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// ackedState is the model of what the broker has acknowledged and what clients still have in flight.
type ackedState struct {
	topics  map[model.TopicID]*topic // Topics whose creation was acknowledged.
	deleted map[model.TopicID]bool   // True if the deletion was acknowledged, false if only requested.
	records map[recordKey]string     // Acknowledged by acks=all.
	values  int                      // Counter that makes each value unique.
}

type recordKey struct {
	topic  model.TopicID
	index  int32
	offset model.Offset
}

// topic is one topic, used by one client.
type topic struct {
	name         string
	id           model.TopicID
	owner        int
	osDurability bool // durability=os: a power cut may lose acknowledged records.
	retention    bool // Retention may delete its oldest records.
	pid          int64
	parts        []partitionState
}

// partitionState is an idempotent producer's state for a partition. An unacknowledged batch is resent, across
// restarts too, until it is acknowledged.
type partitionState struct {
	sequence int32
	pending  []string
	// Records before trimmed are deleted. Records before trimming may be deleted.
	trimmed, trimming model.Offset
}

func newAckedState() ackedState {
	return ackedState{topics: map[model.TopicID]*topic{}, deleted: map[model.TopicID]bool{}, records: map[recordKey]string{}}
}

func (p ackedState) clone() ackedState {
	c := ackedState{map[model.TopicID]*topic{}, maps.Clone(p.deleted), maps.Clone(p.records), p.values}
	for id, t := range p.topics {
		x := *t
		x.parts = slices.Clone(t.parts)
		c.topics[id] = &x
	}
	return c
}

// powerCut removes from the model the records that a power cut may lose. Producers of the affected topics cannot
// continue their sequence numbers.
func (p ackedState) powerCut() {
	for _, t := range p.topics {
		if t.osDurability {
			t.pid = -1
			for i := range t.parts {
				t.parts[i].sequence, t.parts[i].pending = 0, nil
			}
		}
	}
	maps.DeleteFunc(p.records, func(at recordKey, _ string) bool { return p.topics[at.topic] != nil && p.topics[at.topic].osDurability })
}

// simClient is a client that works on its own topics.
type simClient struct {
	sim    *SingleBroker
	conn   *conn.Conn
	number int
}

// runClient creates and deletes topics, produces and deletes records, and temporarily fills the disk.
func (w *SingleBroker) runClient(n *host, number int) {
	c := conn.New(brokerAddress, conn.Options{Dial: n.dial})
	defer c.Close()
	ctx := context.Background()
	u := &simClient{sim: w, conn: c, number: number}
	for range 10 + w.intN(30) {
		topics := u.topics()
		switch k := w.intN(40); {
		case len(topics) == 0 || k < 2:
			u.create(ctx)
		case k < 4 && len(topics) > 1:
			u.delete(ctx, topics[w.intN(len(topics))])
		case k == 4:
			time.Sleep(time.Duration(w.intN(20_000)) * time.Millisecond)
		case k == 5 && number == 0:
			w.fillDisk()
		case k < 10:
			u.deleteRecords(ctx, topics[w.intN(len(topics))])
		default:
			u.produce(ctx, topics[w.intN(len(topics))])
		}
	}
	w.disk.SetCapacity(0)
}

// fillDisk leaves the disk almost full for a while.
func (w *SingleBroker) fillDisk() {
	u, err := w.disk.DiskUsage("/")
	if err != nil {
		return
	}
	w.disk.SetCapacity(u.Used + int64(w.intN(10_000)))
	time.Sleep(time.Duration(w.intN(5000)) * time.Millisecond)
	w.disk.SetCapacity(0)
}

// topics returns this client's topics that are not being deleted, in a deterministic order.
func (u *simClient) topics() []*topic {
	w := u.sim
	w.mu.Lock()
	defer w.mu.Unlock()
	var mine []*topic
	for id, t := range w.mu.acked.topics {
		if _, requested := w.mu.acked.deleted[id]; t.owner == u.number && !requested {
			mine = append(mine, t)
		}
	}
	slices.SortFunc(mine, func(a, b *topic) int { return slices.Compare(a.id[:], b.id[:]) })
	return mine
}

func (u *simClient) create(ctx context.Context) {
	w := u.sim
	x := &topic{owner: u.number, pid: -1, osDurability: w.intN(3) == 0, retention: w.intN(3) == 0}
	q := wire.NewCreateTopicsRequest()
	t := wire.Extend(&q.Topics)
	x.parts = make([]partitionState, 1+w.intN(6))
	// Use few names, so that deleted topics are recreated under the same name.
	t.Name, t.NumPartitions, t.ReplicationFactor = fmt.Sprintf("t-%d-%d", u.number, w.intN(6)), int32(len(x.parts)), 1
	set := func(key, value string) {
		c := wire.Extend(&t.Configs)
		c.Name, c.Value = key, &value
	}
	if w.intN(2) == 0 {
		set("internal.segment.bytes", "16000")
	}
	if x.osDurability {
		set("durability", "os")
	}
	if x.retention {
		set("retention.bytes", "20000")
	}
	resp, err := u.conn.Do(ctx, q)
	if err != nil {
		return
	}
	created := resp.(*wire.CreateTopicsResponse).Topics[0]
	if created.ErrorCode != 0 {
		return
	}
	x.name, x.id = created.Name, created.TopicID
	if w.intN(2) == 0 {
		q := wire.NewInitProducerIDRequest()
		q.TransactionalID = nil
		if r, err := u.conn.Do(ctx, q); err == nil && r.(*wire.InitProducerIDResponse).ErrorCode == 0 {
			x.pid = r.(*wire.InitProducerIDResponse).ProducerID
		}
	}
	w.mu.Lock()
	w.mu.acked.topics[x.id] = x
	w.mu.Unlock()
}

func (u *simClient) delete(ctx context.Context, x *topic) {
	w := u.sim
	w.mu.Lock()
	w.mu.acked.deleted[x.id] = false // The deletion is only requested, so the topic may or may not exist.
	w.mu.Unlock()
	q := wire.NewDeleteTopicsRequest()
	wire.Extend(&q.Topics).TopicID = x.id
	resp, err := u.conn.Do(ctx, q)
	if err != nil || resp.(*wire.DeleteTopicsResponse).Responses[0].ErrorCode != 0 {
		return
	}
	w.mu.Lock()
	w.mu.acked.deleted[x.id] = true
	w.mu.Unlock()
}

// deleteRecords sends DeleteRecords for a prefix of each partition's acknowledged records.
func (u *simClient) deleteRecords(ctx context.Context, x *topic) {
	q := wire.NewDeleteRecordsRequest()
	q.TimeoutMs = 30_000
	t := wire.Extend(&q.Topics)
	t.Name = x.name
	for i, to := range u.sim.deleteRecordsOffsets(x) {
		p := wire.Extend(&t.Partitions)
		p.PartitionIndex, p.Offset = int32(i), int64(to)
	}
	resp, err := u.conn.Do(ctx, q)
	if err != nil {
		return
	}
	u.sim.mu.Lock()
	defer u.sim.mu.Unlock()
	for _, r := range resp.(*wire.DeleteRecordsResponse).Topics[0].Partitions {
		if r.ErrorCode == 0 {
			p := &x.parts[r.PartitionIndex]
			p.trimmed = max(p.trimmed, model.Offset(r.LowWatermark))
		}
	}
}

// deleteRecordsOffsets picks a random DeleteRecords offset for each partition.
func (w *SingleBroker) deleteRecordsOffsets(x *topic) []model.Offset {
	w.mu.Lock()
	defer w.mu.Unlock()
	to := make([]model.Offset, len(x.parts))
	for at := range w.mu.acked.records {
		if at.topic == x.id {
			to[at.index] = max(to[at.index], at.offset+1)
		}
	}
	for i, end := range to {
		to[i] -= model.Offset(w.mu.rng.Int64N(int64(end)/2 + 1))
		x.parts[i].trimming = max(x.parts[i].trimming, to[i])
	}
	return to
}

// values returns the values to send to a partition: the unacknowledged batch if it can be resent, and otherwise new
// ones.
func (w *SingleBroker) values(x *topic, index int) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := &x.parts[index]
	if p.pending == nil || x.pid < 0 {
		p.pending = make([]string, 1+w.mu.rng.IntN(4))
		for i := range p.pending {
			w.mu.acked.values++
			p.pending[i] = fmt.Sprintf("%d.%d/%d/%0*d", w.incarnation, x.owner, w.mu.acked.values, w.mu.rng.IntN(3000), 0)
		}
	}
	return p.pending
}

func (u *simClient) produce(ctx context.Context, x *topic) {
	w := u.sim
	index := w.intN(len(x.parts))
	values := w.values(x, index)
	o := record.BuilderOptions{}
	if x.pid >= 0 {
		o.Producer = &record.Producer{ID: model.ProducerID(x.pid), Sequence: x.parts[index].sequence}
	}
	b := record.NewBuilder(o)
	for _, v := range values {
		if b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(v)}) != nil {
			return
		}
	}
	_, batch, err := b.Build(nil)
	if err != nil {
		return
	}
	q := wire.NewProduceRequest()
	q.Acks, q.TimeoutMs = -1, 30_000
	t := wire.Extend(&q.TopicData)
	t.TopicID = x.id
	p := wire.Extend(&t.PartitionData)
	p.Index, p.Records = int32(index), batch
	resp, err := u.conn.Do(ctx, q)
	if err != nil {
		return
	}
	r := resp.(*wire.ProduceResponse).Responses[0].PartitionResponses[0]
	w.mu.Lock()
	defer w.mu.Unlock()
	switch wire.ErrorCode(r.ErrorCode) {
	case wire.None:
	case wire.KafkaStorageError:
		return // The disk is full; the batch will be resent.
	default:
		w.failLocked(fmt.Errorf("produce to %s-%d: %w", x.name, index, wire.ErrorCode(r.ErrorCode)))
		return
	}
	x.parts[index].sequence += int32(len(values))
	x.parts[index].pending = nil
	for i, v := range values {
		w.mu.acked.records[recordKey{x.id, int32(index), model.Offset(r.BaseOffset) + model.Offset(i)}] = v
	}
}
