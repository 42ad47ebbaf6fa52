package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// shareLoad is a share group whose consumers accept every record of one partition. They send no heartbeats.
type shareLoad struct {
	consumers  int
	maxRecords int32
	// tuned lowers MaxBytes from Java's default of 50 MiB to what MaxRecords needs. Kafka's cost grows with MaxBytes.
	tuned bool
}

func shareLoads() (loads []shareLoad) {
	for _, tuned := range []bool{false, true} {
		for _, maxRecords := range []int32{500, 10} {
			for _, consumers := range []int{1, 16, 200} {
				loads = append(loads, shareLoad{consumers, maxRecords, tuned})
			}
		}
	}
	return loads
}

func (l shareLoad) String() string {
	limit := "default"
	if l.tuned {
		limit = "tuned"
	}
	return fmt.Sprintf("%d consumers, %d records, %s bytes", l.consumers, l.maxRecords, limit)
}

func (l shareLoad) maxBytes() int32 {
	if l.tuned {
		return l.maxRecords*(shareRecordBytes+64) + 16<<10
	}
	return 50 << 20
}

const (
	maxShareRounds   = 30
	shareRecordBytes = 1024
	shareBacklog     = 400_000 // The records in the topic that the groups work off.
)

// compareShares measures the broker's CPU for each record that is delivered and accepted, and the latency from produce
// to delivery. Both brokers have their default durability: Barnabas syncs records and acknowledgements, Kafka does not.
func compareShares() error {
	benchSettings = []string{"share.coordinator.state.topic.num.partitions=1"}
	starts := []func() *broker{startBarnabas}
	if *withKafka {
		starts = append(starts, startKafka)
	}
	for _, start := range starts {
		b := start()
		err := measureShares(b)
		if b.close(); err != nil {
			return fmt.Errorf("%s: %w", b.name, err)
		}
	}
	return nil
}

func measureShares(b *broker) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	c, err := kgo.NewClient(kgo.SeedBrokers(b.addr), kgo.ProducerBatchMaxBytes(16<<10), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer c.Close()
	s := &shareBench{broker: b, ctx: ctx, client: c}
	if err := s.fill(); err != nil {
		return err
	}
	for _, l := range shareLoads() {
		name := l.String()
		if !strings.Contains(name, *only) {
			continue
		}
		var c cost
		history, err := processes{b.PID()}.untilSteady(maxShareRounds, func() (_ float64, err error) {
			c, err = s.drain(l, time.Duration(2.5**scale*float64(time.Second)))
			return c.micros, err
		})
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		fmt.Printf("%-9s %-42s %8.0f records/s  %6.2f µs CPU a record   (all rounds: %s)\n", b.name, name, c.perSecond, c.micros, history)
	}
	if strings.Contains("latency", *only) {
		if err := s.warmUp(); err != nil {
			return err
		}
		return s.latency()
	}
	return nil
}

func (s *shareBench) warmUp() error {
	_, err := processes{s.PID()}.untilSteady(maxShareRounds, func() (float64, error) {
		c, err := s.drain(shareLoad{16, 10, true}, 2500*time.Millisecond)
		return c.micros, err
	})
	return err
}

type shareBench struct {
	*broker
	ctx    context.Context
	client *kgo.Client
	ids    map[string]model.TopicID
	groups int
}

// fill writes the backlog in batches of 16 KiB, the Java producer's default.
func (s *shareBench) fill() error {
	created, err := kadm.NewClient(s.client).CreateTopics(s.ctx, 1, 1, nil, "backlog", "live")
	if err != nil {
		return err
	}
	s.ids = map[string]model.TopicID{"backlog": model.TopicID(created["backlog"].ID), "live": model.TopicID(created["live"].ID)}
	filler, err := kgo.NewClient(kgo.SeedBrokers(s.addr), kgo.ProducerBatchMaxBytes(16<<10), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()), kgo.MaxProduceRequestsInflightPerBroker(8), kgo.ProducerLinger(time.Second))
	if err != nil {
		return err
	}
	defer filler.Close()
	first, value := kgo.AbortingFirstErrPromise(filler), make([]byte, shareRecordBytes)
	for range shareBacklog {
		filler.Produce(s.ctx, &kgo.Record{Topic: "backlog", Value: value}, first.Promise())
	}
	return errors.Join(filler.Flush(s.ctx), first.Err())
}

// newGroup initializes a group's state for a topic's partition, as its group coordinator would.
func (s *shareBench) newGroup(topic string) (group string, err error) {
	s.groups++
	group = fmt.Sprint("group-", s.groups)
	q := &wire.InitializeShareGroupStateRequest{GroupID: group}
	t := wire.Extend(&q.Topics)
	t.TopicID = s.ids[topic]
	wire.Extend(&t.Partitions)
	c := conn.New(s.addr, conn.Options{})
	defer c.Close()
	for range 200 { // The state topic may have to be created and loaded first.
		_, _ = c.Do(s.ctx, &wire.FindCoordinatorRequest{KeyType: 2, CoordinatorKeys: []string{group + ":" + t.TopicID.String() + ":0"}})
		if _, err = succeed(c.Do(s.ctx, q)); err == nil {
			break
		}
		time.Sleep(50 * time.Millisecond)
	}
	return group, err
}

func succeed(r wire.Response, err error) (wire.Response, error) {
	if err == nil {
		r.EachError(func(e wire.ErrorCode) {
			if e != wire.None {
				err = e
			}
		})
	}
	return r, err
}

// shareConsumer sends the requests of Java's share consumer: each ShareFetch accepts the records of the previous one.
type shareConsumer struct {
	conn    *conn.Conn
	request wire.ShareFetchRequest
}

func (c *shareConsumer) fetch(ctx context.Context) (p wire.ShareFetchResponsePartitionData, err error) {
	r, err := succeed(c.conn.Do(ctx, &c.request))
	if err != nil {
		return p, err
	}
	if topics := r.(*wire.ShareFetchResponse).Responses; len(topics) > 0 {
		p = topics[0].Partitions[0]
	}
	c.request.ShareSessionEpoch++
	acks := &c.request.Topics[0].Partitions[0].AcknowledgementBatches
	*acks = (*acks)[:0]
	for _, a := range p.AcquiredRecords {
		*acks = append(*acks, wire.ShareFetchRequestAcknowledgementBatch{FirstOffset: a.FirstOffset, LastOffset: a.LastOffset, AcknowledgeTypes: []int8{1}})
	}
	return p, nil
}

// consume opens the share sessions of a new group, calls begin, and passes each response to each until that returns
// false. each is called concurrently.
func (s *shareBench) consume(topic string, l shareLoad, begin func(), each func(wire.ShareFetchResponsePartitionData) bool) error {
	group, err := s.newGroup(topic)
	if err != nil {
		return err
	}
	var consumers []*shareConsumer
	for i := range l.consumers {
		c := &shareConsumer{conn.New(s.addr, conn.Options{}), wire.ShareFetchRequest{
			GroupID: &group, MemberID: new(fmt.Sprint("member-", i)), MaxWaitMs: 500, MinBytes: 1, MaxBytes: l.maxBytes(), BatchSize: l.maxRecords,
			Topics: []wire.ShareFetchRequestFetchTopic{{TopicID: s.ids[topic], Partitions: make([]wire.ShareFetchRequestFetchPartition, 1)}},
		}}
		defer c.conn.Close()
		if _, err := c.fetch(s.ctx); err != nil {
			return err
		}
		c.request.MaxRecords, consumers = l.maxRecords, append(consumers, c)
	}
	ctx, stop := context.WithCancelCause(s.ctx)
	defer stop(nil)
	begin()
	var working sync.WaitGroup
	for _, c := range consumers {
		working.Go(func() {
			for ctx.Err() == nil {
				if p, err := c.fetch(ctx); err != nil || !each(p) {
					stop(err)
				}
			}
		})
	}
	if working.Wait(); context.Cause(ctx) != context.Canceled {
		return context.Cause(ctx)
	}
	return nil
}

// drain lets one group after another work off the backlog, for the given time.
func (s *shareBench) drain(l shareLoad, d time.Duration) (c cost, err error) {
	var (
		n     atomic.Int64
		began time.Time
		cpu   time.Duration
		once  sync.Once
	)
	for began.IsZero() || time.Since(began) < d {
		goal := n.Load() + shareBacklog
		err = s.consume("backlog", l, func() { once.Do(func() { began, cpu = time.Now(), s.CPU() }) }, func(p wire.ShareFetchResponsePartitionData) bool {
			for _, a := range p.AcquiredRecords {
				n.Add(a.LastOffset - a.FirstOffset + 1)
			}
			return n.Load() < goal && time.Since(began) < d
		})
		if err != nil {
			return c, err
		}
	}
	return s.rate(n.Load(), "records", began, cpu), nil
}

// latency produces 1,000 records a second with acks=all for four consumers. The first third warms up.
func (s *shareBench) latency() error {
	const records = 9000
	var (
		began     time.Time
		producing sync.WaitGroup
		n         atomic.Int64
	)
	defer producing.Wait()
	produce := func() {
		for i := range records {
			time.Sleep(time.Until(began.Add(time.Duration(i) * time.Millisecond)))
			s.client.Produce(s.ctx, &kgo.Record{Topic: "live", Value: make([]byte, shareRecordBytes)}, nil)
		}
	}
	delays := make([]time.Duration, records)
	err := s.consume("live", shareLoad{4, 500, false}, func() {
		began = time.Now()
		producing.Go(produce)
	}, func(p wire.ShareFetchResponsePartitionData) bool {
		for _, a := range p.AcquiredRecords {
			for o := a.FirstOffset; o <= a.LastOffset; o++ { // The delay counts from when the record was due.
				delays[o] = time.Since(began) - time.Duration(o)*time.Millisecond
				n.Add(1)
			}
		}
		return n.Load() < records
	})
	if err != nil {
		return err
	}
	delays = delays[records/3:]
	slices.Sort(delays)
	at := func(q float64) float64 { return delays[int(q*float64(len(delays)))].Seconds() * 1000 }
	fmt.Printf("%-9s %-42s p50 %.2f  p99 %.2f  p99.9 %.2f ms\n", s.name, "latency, 1,000 records/s", at(0.5), at(0.99), at(0.999))
	return nil
}
