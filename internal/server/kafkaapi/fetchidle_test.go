package kafkaapi

import (
	"math/rand/v2"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// sessionConsumer reads all partitions of the topic "t" in a fetch session.
type sessionConsumer struct {
	*client
	request *wire.FetchRequest
}

func newSessionConsumer(n *node) *sessionConsumer {
	c := &sessionConsumer{n.dial(), fetch("t")}
	c.request.SessionEpoch, c.request.MaxWaitMs = initialEpoch, 100
	for i := range n.Image().Topic("t").Partitions {
		c.seek(int32(i), 0)
	}
	return c
}

func (c *sessionConsumer) seek(index int32, offset int64) {
	p := fetch("t", index).Topics[0].Partitions[0]
	p.FetchOffset = offset
	c.request.Topics[0].Partitions = append(c.request.Topics[0].Partitions, p)
}

func (c *sessionConsumer) send() { c.write(c.request, 12) }

// receive returns the partitions of the response, and advances past their records.
func (c *sessionConsumer) receive(t testing.TB) (parts []wire.FetchResponsePartitionData) {
	t.Helper()
	r := decode[*wire.FetchResponse](t, c.frame(), 12)
	if r.ErrorCode != 0 || r.SessionID == 0 {
		t.Fatalf("error %d, session %d", r.ErrorCode, r.SessionID)
	}
	c.request.SessionID, c.request.SessionEpoch, c.request.Topics = r.SessionID, c.request.SessionEpoch+1, fetch("t").Topics
	for _, topic := range r.Responses {
		parts = append(parts, topic.Partitions...)
	}
	for _, p := range parts {
		for b, rest, err := record.Next(p.Records); err == nil; b, rest, err = record.Next(rest) {
			c.seek(p.PartitionIndex, int64(b.BaseOffset())+int64(b.Count()))
		}
	}
	return parts
}

func (c *sessionConsumer) poll(t testing.TB) []wire.FetchResponsePartitionData {
	t.Helper()
	c.send()
	return c.receive(t)
}

// changeAtRandom changes a partition in one of the ways that a consumer can notice.
func changeAtRandom(t *testing.T, r *rand.Rand, p *partition.Partition) {
	now := time.Now()
	var err error
	switch n := r.IntN(20); {
	case n < 8:
		_, err = p.Append(batch(t, record.BuilderOptions{}, "v"), false, now)
	case n < 10:
		// Each transaction has a new producer, so that its sequence starts at 0.
		p.SetUnverified(true)
		_, err = p.Append(batch(t, record.BuilderOptions{Transactional: true, Producer: &record.Producer{ID: model.ProducerID(p.End())}}, "v"), false, now)
	case n < 15:
		if open := p.OpenTransactions(); len(open) > 0 {
			_, err = p.AppendMarker(partition.Marker{ProducerID: open[0].ID, Committed: n%2 == 0}, now)
		}
	case n < 16:
		_, err = p.DeleteRecords(min(p.Start()+1, p.End()))
	case n < 18:
		if err = p.Roll(); err == nil {
			_, err = p.DeleteOldestSegment(now)
		}
	default:
		epoch, _ := p.Epoch()
		for i, leader := range []model.NodeID{2, 1} {
			p.Assign(isr.Assignment{Epoch: epoch + 1 + model.Epoch(i), Leader: leader, ISR: []model.NodeID{leader}, Replicas: []model.NodeID{1, 2}})
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

// A consumer whose fetches skip idle partitions gets the same responses, at the same times, as one whose fetches read all
// of them. The second asks for two bytes, which is less than any batch.
func TestSkippingIdlePartitionsChangesNoResponse(t *testing.T) {
	for _, isolation := range []int8{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			const partitions = 8
			r := rand.New(rand.NewPCG(seeds.One(t), uint64(isolation)))
			n := newNode(t, "durability=os")
			n.topic("t", partitions)
			replica := func(i int32) *partition.Partition { return n.parts[model.Partition{Topic: "t", Index: i}] }
			skipping, reference := newSessionConsumer(n), newSessionConsumer(n)
			reference.request.MinBytes = 2
			both := []*sessionConsumer{skipping, reference}
			for step := range 1500 {
				for range r.IntN(3) {
					changeAtRandom(t, r, replica(r.Int32N(partitions)))
				}
				maxWait, maxBytes := []int32{0, 30, 100}[r.IntN(3)], []int32{100, 1 << 20}[r.IntN(2)]
				sought := r.Int32N(10 * partitions)
				for _, c := range both {
					if sought < partitions {
						c.seek(sought, int64(max(replica(sought).Start(), replica(sought).End()-2)))
					}
					c.request.IsolationLevel, c.request.MaxWaitMs, c.request.MaxBytes = isolation, maxWait, maxBytes
					c.send()
				}
				type response struct {
					parts []wire.FetchResponsePartitionData
					at    time.Time
				}
				var got, want response
				var received sync.WaitGroup
				received.Go(func() { got = response{skipping.receive(t), time.Now()} })
				received.Go(func() { want = response{reference.receive(t), time.Now()} })
				time.Sleep(10 * time.Millisecond)
				if i := r.Int32N(2 * partitions); i < partitions { // An append while the fetches wait.
					if _, err := replica(i).Append(batch(t, record.BuilderOptions{}, "v"), false, time.Now()); err != nil {
						t.Fatal(err)
					}
				}
				if received.Wait(); !reflect.DeepEqual(got, want) {
					t.Fatalf("isolation level %d, step %d:\n got %+v\nwant %+v", isolation, step, got, want)
				}
				for _, p := range got.parts {
					if i := p.PartitionIndex; wire.ErrorCode(p.ErrorCode) == wire.OffsetOutOfRange {
						skipping.seek(i, int64(replica(i).Start()))
						reference.seek(i, int64(replica(i).Start()))
					}
				}
			}
		})
	}
}

func TestConsumerFetchSkipsIdlePartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 1000
		n := newNode(t, "durability=os")
		n.topic("t", partitions)
		c := newSessionConsumer(n)
		c.request.MaxWaitMs = 0
		c.poll(t)
		c.poll(t)
		before := n.lookups.Load()
		for i := range int32(10) {
			if _, err := n.parts[model.Partition{Topic: "t", Index: i}].Append(batch(t, record.BuilderOptions{}, "v"), false, time.Now()); err != nil {
				t.Fatal(err)
			}
			if got := c.poll(t); len(got) != 1 || got[0].PartitionIndex != i || len(got[0].Records) == 0 {
				t.Fatalf("after an append to partition %d: %+v", i, got)
			}
		}
		if lookups := n.lookups.Load() - before; lookups > 20 {
			t.Errorf("ten fetches of one record each looked at %d partitions", lookups)
		}

		// This change wakes no fetch.
		if err := n.parts[model.Partition{Topic: "t", Index: 0}].Log().SetStart(1); err != nil {
			t.Fatal(err)
		}
		time.Sleep(recheckInterval)
		if got := c.poll(t); len(got) != 1 || got[0].LogStartOffset != 1 {
			t.Errorf("the periodic check found %+v", got)
		}

		// A change of the metadata, such as a deleted ACL, can change any result.
		n.topic("other", 1)
		before = n.lookups.Load()
		c.poll(t)
		if lookups := n.lookups.Load() - before; lookups != partitions {
			t.Errorf("the first fetch after a change of the metadata looked at %d partitions", lookups)
		}
	})
}

// BenchmarkConsumerFetch measures an append and its fetch, in a session with 1,000 partitions.
func BenchmarkConsumerFetch(b *testing.B) {
	n := newNode(b, "durability=os")
	n.topic("t", 1000)
	c, p := newSessionConsumer(n), n.parts[model.Partition{Topic: "t", Index: 0}]
	c.poll(b)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := p.Append(batch(b, record.BuilderOptions{}, "v"), false, time.Now()); err != nil {
			b.Fatal(err)
		}
		c.poll(b)
	}
}
