package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/barnabastest"
	"github.com/barnabas-log/barnabas/broker/running"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/group"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

// shop is a client of a cluster with the topic "orders", which the group "packers" reads.
type shop struct {
	*barnabas.Client
	t        *testing.T
	ctx      context.Context
	broker   *running.Broker
	received atomic.Int64 // Bytes from the broker.
}

var firstOrders = model.Partition{Topic: "orders"}

// inShop runs a test in virtual time.
func inShop(t *testing.T, partitions int32, f func(*testing.T, *shop)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
		defer cancel()
		b := testnode.StartPrivate(t, "offsets.retention.minutes=2", "transactional.id.expiration.ms=120000",
			"transaction.remove.expired.transaction.cleanup.interval.ms=30000")
		s := &shop{t: t, ctx: ctx, broker: b}
		s.Client = dial(t, b.Address(), barnabas.Dialer(func(ctx context.Context, address string) (net.Conn, error) {
			c, err := b.Dial(ctx, address)
			return countingConn{c, &s.received}, err
		}))
		s.create("orders", partitions)
		f(t, s)
	})
}

type countingConn struct {
	net.Conn
	received *atomic.Int64
}

func (c countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received.Add(int64(n))
	return n, err
}

func (s *shop) create(topic string, partitions int32) {
	must(s.t, s.Admin().CreateTopics(s.ctx, admin.NewTopic{Name: topic, Partitions: partitions}))
}

// orders returns records whose values count from 0, and whose keys repeat.
func orders(count, keys int) (records []barnabas.Record) {
	for i := range count {
		records = append(records, barnabas.Record{Topic: "orders", Key: fmt.Append(nil, i%keys), Value: fmt.Append(nil, i)})
	}
	return records
}

// fill writes records of 1 KiB, without keys, to one partition.
func (s *shop) fill(partition int32, count int) {
	p := s.Producer(produce.Options{Partitioner: produce.ManualPartitioner, BatchBytes: 16 << 10})
	for range count {
		must(s.t, p.Send(s.ctx, barnabas.Record{Topic: "orders", Partition: partition, Value: make([]byte, 1024)}, nil))
	}
	must(s.t, p.Close(s.ctx))
}

func (s *shop) member(o consume.Options) *consume.Consumer {
	o.Group, o.Topics = "packers", append(o.Topics, "orders")
	c := s.Consumer(o)
	s.t.Cleanup(func() { c.Close(s.ctx) })
	return c
}

func (s *shop) poll(c *consume.Consumer) []barnabas.Record {
	s.t.Helper()
	records, err := c.Poll(s.ctx)
	must(s.t, err)
	return records
}

// readAWhile polls the consumers for half a minute, and returns the number of records.
func (s *shop) readAWhile(consumers ...*consume.Consumer) int64 {
	ctx, cancel := context.WithTimeout(s.ctx, 30*time.Second)
	defer cancel()
	var all sync.WaitGroup
	var n atomic.Int64
	for _, c := range consumers {
		all.Go(func() {
			for _, err := range c.Records(ctx) {
				if err == nil {
					n.Add(1)
				}
			}
		})
	}
	all.Wait()
	return n.Load()
}

func (s *shop) wantCommitted(want model.Offset) {
	s.t.Helper()
	got, err := s.member(consume.Options{}).Committed(s.ctx, firstOrders)
	if err != nil || got[firstOrders].Offset != want {
		s.t.Errorf("committed %v, %v; want %d", got, err, want)
	}
}

func TestRangeAssignorKeepsEqualPartitionsTogether(t *testing.T) {
	ranges := []group.Strategy{group.Range}
	for name, options := range map[string][2]consume.Options{
		"automatic":     {{Strategies: ranges}, {Strategies: ranges}},
		"consumer":      {{Strategies: ranges, Protocol: group.Consumer}, {Strategies: ranges, Protocol: group.Consumer}},
		"running group": {{Strategies: ranges, Protocol: group.Classic}, {}},
	} {
		t.Run(name, func(t *testing.T) {
			inShop(t, 3, func(t *testing.T, s *shop) {
				s.create("payments", 3)
				var members []*consume.Consumer
				for _, o := range options {
					o.Topics = []string{"payments"}
					members = append(members, s.member(o))
					s.readAWhile(members...)
				}
				for _, c := range members {
					of := map[string][]int32{}
					for _, p := range c.Assignment() {
						of[p.Topic] = append(of[p.Topic], p.Index)
					}
					if len(of) == 0 || fmt.Sprint(of["orders"]) != fmt.Sprint(of["payments"]) {
						t.Errorf("a member has %v", of)
					}
				}
			})
		})
	}
}

func TestTopicIsCreatedAgainWithAnotherSize(t *testing.T) {
	//test:race
	for name, o := range map[string]consume.Options{"classic": {Group: "g", Protocol: group.Classic}, "consumer": {Group: "g"}, "no group": {}} {
		for _, size := range []int32{2, 9} {
			t.Run(fmt.Sprint(name, size), func(t *testing.T) {
				inShop(t, 6, func(t *testing.T, s *shop) {
					must(t, s.Produce(s.ctx, orders(60, 60)...))
					o.Topics, o.Start = []string{"orders"}, consume.Latest
					c := s.Consumer(o)
					defer c.Close(s.ctx)
					s.readAWhile(c)
					must(t, s.Admin().DeleteTopics(s.ctx, "orders"))
					s.readAWhile(c) // The group revokes the old partitions.
					s.create("orders", size)
					must(t, s.Produce(s.ctx, orders(60, 60)...))
					time.Sleep(10 * time.Second)
					if n := s.readAWhile(c); n != 60 || len(c.Assignment()) != int(size) {
						t.Errorf("read %d of 60 records from %v", n, c.Assignment())
					}
				})
			})
		}
	}
}

func TestCommitOutlastsSilentCoordinator(t *testing.T) {
	//test:race
	inShop(t, 1, func(t *testing.T, s *shop) {
		var silent atomic.Bool
		cl := dial(t, s.broker.Address(), barnabas.Dialer(func(ctx context.Context, address string) (net.Conn, error) {
			c, err := s.broker.Dial(ctx, address)
			if silent.Load() {
				return c, err
			}
			return blackHole{c, &silent}, err
		}))
		p := cl.Producer(produce.Options{TransactionalID: "till"})
		must(t, p.Begin(s.ctx))
		must(t, p.Produce(s.ctx, orders(1, 1)...))
		silent.Store(true)
		must(t, p.Commit(s.ctx))
	})
}

func TestSessionOutlastsItsTransactionalID(t *testing.T) {
	inShop(t, 1, func(t *testing.T, s *shop) {
		s.create("output", 1)
		in := consume.Options{Group: "packers", Topics: []string{"orders"}, MaxWait: 20 * time.Second}
		session, err := s.TransactSession(in, produce.Options{TransactionalID: "till"})
		must(t, err)
		defer session.Close(s.ctx)
		s.fill(0, 1)
		must(t, session.Transact(s.ctx, copyToOutput))
		time.Sleep(4 * time.Minute)
		s.fill(0, 1)
		must(t, session.Transact(s.ctx, copyToOutput))
		s.wantCommitted(2)
	})
}

// The backlog exceeds the buffer, and an idle partition is fetched during the pauses.
func TestPausedRecordsAreFetchedOnce(t *testing.T) {
	inShop(t, 2, func(t *testing.T, s *shop) {
		s.fill(0, 1000)
		c := s.member(consume.Options{MaxRecords: 100, BufferBytes: 900 << 10, MaxWait: 5 * time.Second})
		for n := 0; n < 1000; {
			n += len(s.poll(c))
			must(t, c.Pause(firstOrders))
			s.readAWhile(c)
			must(t, c.Resume())
		}
		if got := s.received.Load(); got > 1200<<10 {
			t.Errorf("received %d bytes for 1000 KiB", got)
		}
	})
}

func TestPausedPartitionGivesUpAFullBuffer(t *testing.T) {
	inShop(t, 2, func(t *testing.T, s *shop) {
		s.fill(0, 300)
		c := s.member(consume.Options{MaxRecords: 1, BufferBytes: 8 << 10})
		s.poll(c)
		time.Sleep(time.Second)
		must(t, c.Pause(firstOrders))
		s.fill(1, 100)
		other := s.readAWhile(c)
		must(t, c.Resume())
		if resumed := s.readAWhile(c); other != 100 || resumed != 299 {
			t.Errorf("read %d records during the pause, and %d after it", other, resumed)
		}
	})
}

func TestPausedPartitionHasNoStaleLag(t *testing.T) {
	inShop(t, 1, func(t *testing.T, s *shop) {
		c := s.member(consume.Options{})
		s.readAWhile(c)
		must(t, c.Pause())
		time.Sleep(time.Second)
		s.fill(0, 100)
		if lag, known := c.Lag(firstOrders); known && lag != 100 {
			t.Errorf("the lag is %d", lag)
		}
	})
}

func TestPartitionsTakeTurns(t *testing.T) {
	inShop(t, 2, func(t *testing.T, s *shop) {
		s.fill(0, 2000)
		c := s.member(consume.Options{MaxRecords: 1})
		s.poll(c)
		s.fill(1, 1)
		time.Sleep(time.Second)
		for n := 0; s.poll(c)[0].Partition == 0; n++ {
			if n > 100 {
				t.Fatal("the record waits for the other partition's backlog")
			}
		}
	})
}

// A backlog that exceeds the buffer neither keeps another partition from being fetched, nor waits for its long polls.
func TestBacklogLeavesRoomForOtherPartitions(t *testing.T) {
	inShop(t, 2, func(t *testing.T, s *shop) {
		s.fill(0, 3000)
		c := s.member(consume.Options{MaxRecords: 1, BufferBytes: 3 << 20, PartitionBytes: 400 << 10, MaxWait: time.Hour})
		s.poll(c)
		time.Sleep(time.Second)
		s.fill(1, 1)
		time.Sleep(time.Second)
		for n := range 3000 {
			if s.poll(c)[0].Partition == 1 && n > 100 {
				t.Errorf("the record waited for %d others", n)
			}
		}
	})
}

func TestPollWithEndedContextCommitsNothing(t *testing.T) {
	inShop(t, 1, func(t *testing.T, s *shop) {
		s.fill(0, 500)
		c := s.member(consume.Options{})
		s.poll(c)
		ctx, cancel := context.WithCancel(s.ctx)
		cancel()
		if _, err := c.Poll(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("Poll: %v", err)
		}
		must(t, c.Close(ctx))
		s.wantCommitted(0)
	})
}

func TestIdleAssignedConsumerKeepsItsOffsets(t *testing.T) {
	inShop(t, 1, func(t *testing.T, s *shop) {
		s.fill(0, 3)
		c := s.Consumer(consume.Options{Group: "packers", MaxWait: 20 * time.Second})
		defer c.Close(s.ctx)
		must(t, c.Assign(firstOrders))
		s.readAWhile(c)
		time.Sleep(13 * time.Minute)
		s.wantCommitted(3)
	})
}

func TestInterruptedCloseCountsDroppedRecords(t *testing.T) {
	inShop(t, 1, func(t *testing.T, s *shop) {
		p := s.Producer(produce.Options{})
		must(t, p.Produce(s.ctx, orders(1, 1)...))
		must(t, s.broker.Close())
		for _, r := range orders(7, 1) {
			must(t, p.Send(s.ctx, r, nil))
		}
		ctx, cancel := context.WithCancel(s.ctx)
		cancel()
		if err := p.Close(ctx); !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), " 7 unacknowledged records") {
			t.Errorf("Close: %v", err)
		}
	})
}

// faultyShop runs in real time.
func faultyShop(t *testing.T, nodes int) (*shop, *barnabastest.FaultCluster) {
	c := barnabastest.StartCluster(t, nodes, "offsets.topic.num.partitions=1")
	c.CreateTopic("orders", 3)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	return &shop{Client: dial(t, strings.Join(c.Brokers(), ",")), t: t, ctx: ctx}, c
}

func TestClientsOutlastFailingTokenCallback(t *testing.T) {
	t.Parallel()
	c := barnabastest.StartCluster(t, 1, "listeners=SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms=PLAIN", "connections.max.reauth.ms=2000",
		`listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_olga="secret";`)
	c.CreateTopic("orders", 1)
	credentials := &flakyMechanism{Mechanism: sasl.Plain("olga", "secret")}
	s := &shop{Client: dial(t, c.Brokers()[0], barnabas.SASL(credentials)), t: t, ctx: t.Context()}
	credentials.fails.Store(true)
	member := s.member(consume.Options{})
	if _, err := member.Poll(s.ctx); !errors.Is(err, errOutOfStock) {
		t.Errorf("Poll: %v", err)
	}
	credentials.fails.Store(false)
	p := s.Producer(produce.Options{OnTrouble: func(model.Partition, error) { credentials.fails.Store(false) }})
	must(t, p.Produce(s.ctx, orders(1, 1)...))
	for credentials.fails.Store(true); credentials.fails.Load(); time.Sleep(50 * time.Millisecond) { // It fails when the session is renewed.
		must(t, p.Produce(s.ctx, orders(1, 1)...))
	}
	for _, err := member.Poll(s.ctx); err != nil; _, err = member.Poll(s.ctx) {
		if !errors.Is(err, errOutOfStock) {
			t.Fatal(err)
		}
	}
}

// flakyMechanism fails as a mechanism does whose token callback fails.
type flakyMechanism struct {
	sasl.Mechanism
	fails atomic.Bool
}

func (m *flakyMechanism) Begin(ctx context.Context) (sasl.Exchange, error) {
	if m.fails.Load() {
		return nil, errOutOfStock
	}
	return m.Mechanism.Begin(ctx)
}

func TestDeniedMemberReturns(t *testing.T) {
	for api, protocol := range map[string]group.Protocol{"JoinGroup": group.Classic, "ConsumerGroupHeartbeat": group.Consumer} {
		t.Run(api, func(t *testing.T) {
			t.Parallel()
			s, faults := faultyShop(t, 1)
			s.fill(0, 1)
			faults.ReturnError(barnabastest.Match{API: api, Times: 1}, wire.GroupAuthorizationFailed)
			c := s.member(consume.Options{Protocol: protocol})
			if _, err := c.Poll(s.ctx); !errors.Is(err, wire.GroupAuthorizationFailed) {
				t.Errorf("Poll: %v", err)
			}
			s.poll(c)
		})
	}
}

func TestDeniedShareMemberReturns(t *testing.T) {
	t.Parallel()
	s, faults := faultyShop(t, 1)
	faults.ReturnError(barnabastest.Match{API: "ShareGroupHeartbeat", Times: 1}, wire.GroupAuthorizationFailed)
	c := s.ShareConsumer(consume.ShareOptions{Group: "packers", Topics: []string{"orders"}})
	defer c.Close(s.ctx)
	if _, err := c.Poll(s.ctx); !errors.Is(err, wire.GroupAuthorizationFailed) {
		t.Errorf("Poll: %v", err)
	}
	for err := context.DeadlineExceeded; err != nil; { // A share group starts at the end, so it may miss the first records.
		s.fill(0, 1)
		ctx, cancel := context.WithTimeout(s.ctx, 200*time.Millisecond)
		_, err = c.Poll(ctx)
		if cancel(); !errors.Is(err, context.DeadlineExceeded) {
			must(t, err)
		}
	}
}
