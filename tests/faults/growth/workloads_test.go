//go:build integration

package growth

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// workload is one dimension in which a broker is scaled.
type workload struct {
	name  string
	usual int // The size in CI.
	large int // The size that a broker must support.
	do    func(s *fixture, n int)
	check func(s *fixture, n int) // After a kill and a start.
}

func workloads() []workload {
	return []workload{
		{"partitions", 2_000, 100_000, makePartitions, checkPartitions},
		{"topics with a record", 300, 50_000, writeTopics, readTopics},
		{"topics of an expression", 300, 40_000, subscribe, checkSubscribed},
		{"aborted transactions", 300, 50_000, abort, checkAborted},
		{"groups", 500, 20_000, commitOffsets, checkOffsets},
		{"producers of a partition", 500, maxProducers + 1000, produceAsMany, checkProducers},
		{"segments of a partition", 300, 10_000, fillSegments, checkSegments},
		{"connections", 500, 10_000, connect, func(*fixture, int) {}},
	}
}

// fixture is a broker and its clients.
type fixture struct {
	*testing.T
	node *node.Node
	kgo  *kgo.Client
	adm  *kadm.Client
	ctx  context.Context
}

func (s *fixture) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *fixture) client(options ...kgo.Opt) *kgo.Client {
	s.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(s.node.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
	}, options...)...)
	s.must(err)
	return c
}

// reconnect replaces the fixture's clients. franz-go does not retry a FindCoordinator request that it has sent on a
// connection to a process that has ended.
func (s *fixture) reconnect() {
	if s.kgo != nil {
		s.kgo.Close()
	}
	s.kgo = s.client()
	s.adm = kadm.NewClient(s.kgo)
	s.adm.SetTimeoutMillis(600_000)
}

// each does something n times, a few at a time.
func (s *fixture) each(n int, do func(i int) error) {
	s.Helper()
	todo, errs := make(chan int), make(chan error, 8)
	var workers sync.WaitGroup
	for range cap(errs) {
		workers.Go(func() {
			for i := range todo {
				if err := do(i); err != nil {
					errs <- err
					for range todo { // Drain the channel.
					}
					return
				}
			}
		})
	}
	for i := range n {
		todo <- i
	}
	close(todo)
	workers.Wait()
	close(errs)
	s.must(<-errs)
}

func (s *fixture) topic(name string, partitions int, configs map[string]*string) {
	s.Helper()
	_, err := s.adm.CreateTopic(s.ctx, int32(partitions), 1, configs, name)
	s.must(err)
}

func abort(s *fixture, n int) {
	s.topic("t", 1, nil)
	c := s.client(kgo.TransactionalID("writer"))
	defer c.Close()
	for i := range n + 1 {
		s.must(c.BeginTransaction())
		s.must(c.ProduceSync(s.ctx, &kgo.Record{Topic: "t", Value: fmt.Append(nil, i)}).FirstErr())
		s.must(c.EndTransaction(s.ctx, kgo.TransactionEndTry(i == n)))
	}
}

func checkAborted(s *fixture, n int) {
	c := s.client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer c.Close()
	for {
		fetches := c.PollFetches(s.ctx)
		s.must(fetches.Err())
		for _, r := range fetches.Records() {
			if string(r.Value) != fmt.Sprint(n) {
				s.Fatalf("read %s, which was aborted", r.Value)
			}
			return
		}
	}
}

func groupName(i int) string { return fmt.Sprintf("group-%d", i) }

func commitOffsets(s *fixture, n int) {
	s.topic("t", 1, nil)
	s.each(n, func(i int) error {
		var at kadm.Offsets
		at.AddOffset("t", 0, int64(i), -1)
		return s.adm.CommitAllOffsets(s.ctx, groupName(i), at)
	})
}

func checkOffsets(s *fixture, n int) {
	s.each(n, func(i int) error {
		at, err := s.adm.FetchOffsets(s.ctx, groupName(i))
		if o, _ := at.Lookup("t", 0); err == nil && o.At != int64(i) {
			err = fmt.Errorf("%s is at %d", groupName(i), o.At)
		}
		return err
	})
}

// maxProducers is how many producer ids a partition remembers: docs/compatibility.md.
const maxProducers = 100_000

// produceAsMany writes one record for each of n idempotent producers.
func produceAsMany(s *fixture, n int) {
	s.topic("t", 1, nil)
	topics, err := s.adm.ListTopics(s.ctx, "t")
	s.must(err)
	s.each(n, func(i int) error {
		id, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(s.ctx, s.kgo)
		if err == nil {
			err = kerr.ErrorForCode(id.ErrorCode)
		}
		if err != nil {
			return err
		}
		b := record.NewBuilder(record.BuilderOptions{Producer: &record.Producer{ID: model.ProducerID(id.ProducerID), Epoch: id.ProducerEpoch}})
		if err := b.AddAt(record.Record{Timestamp: time.Now().UnixMilli(), Value: fmt.Append(nil, i)}); err != nil {
			return err
		}
		_, batch, err := b.Build(nil)
		if err != nil {
			return err
		}
		q := kmsg.NewPtrProduceRequest()
		q.Acks, q.TimeoutMillis = -1, 60_000
		q.Topics = []kmsg.ProduceRequestTopic{{
			Topic: "t", TopicID: topics["t"].ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}},
		}}
		r, err := q.RequestWith(s.ctx, s.kgo.Broker(int(topics["t"].Partitions[0].Leader)))
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(r.Topics[0].Partitions[0].ErrorCode)
	})
}

func checkProducers(s *fixture, n int) {
	q := kmsg.NewPtrDescribeProducersRequest()
	q.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: []int32{0}}}
	r, err := q.RequestWith(s.ctx, s.kgo)
	s.must(err)
	if got := len(r.Topics[0].Partitions[0].ActiveProducers); got != min(n, maxProducers) {
		s.Errorf("%d producers", got)
	}
}

func fillSegments(s *fixture, n int) {
	small := "1000"
	s.topic("t", 1, map[string]*string{"internal.segment.bytes": &small})
	for range n {
		s.must(s.kgo.ProduceSync(s.ctx, &kgo.Record{Topic: "t", Value: make([]byte, 900)}).FirstErr())
	}
}

func checkSegments(s *fixture, n int) {
	c := s.client(kgo.ConsumeTopics("t"))
	defer c.Close()
	for seen := 0; seen < n; {
		fetches := c.PollFetches(s.ctx)
		s.must(fetches.Err())
		seen += fetches.NumRecords()
	}
}

// connect opens connections, sends one request on each, and leaves them open until the test ends.
func connect(s *fixture, n int) {
	ask := kmsg.NewPtrApiVersionsRequest()
	frame := kmsg.NewRequestFormatter().AppendRequest(nil, ask, 1)
	s.each(n, func(int) error {
		c, err := net.Dial("tcp", s.node.Addr)
		if err != nil {
			return err
		}
		s.Cleanup(func() { c.Close() })
		if _, err = c.Write(frame); err == nil {
			_, err = c.Read(make([]byte, 4096))
		}
		return err
	})
}
