package client_test

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/broker/running"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/wire"
)

// txnFixture is a transactional producer whose connection can hold back a request.
type txnFixture struct {
	*produce.Producer
	t      *testing.T
	client *barnabas.Client
	broker *running.Broker
	// The next request with this key is held back instead of sent, and its connection breaks.
	holdKey atomic.Pointer[wire.Key]
	held    chan []byte
	// addRequests counts the AddPartitionsToTxn and AddOffsetsToTxn requests, which only transaction version 1 uses.
	addRequests atomic.Int32
}

// inBothVersions runs f with transaction version 2, and once for each reason to fall back to version 1.
func inBothVersions(t *testing.T, f func(t *testing.T, c *txnFixture, second bool)) {
	run := func(name string, level int16, pins map[wire.Key]int16) {
		t.Run(name, func(t *testing.T) {
			withTxnFixture(t, level, pins, func(t *testing.T, c *txnFixture) { f(t, c, level == 2 && pins == nil) })
		})
	}
	run("second", 2, nil)
	run("first, by the feature", 1, nil)
	run("first, by a pin", 2, map[wire.Key]int16{wire.ProduceKey: 9})
	t.Run("first, behind a wrapper", func(t *testing.T) {
		withTxnFixture(t, 2, nil, func(t *testing.T, c *txnFixture) {
			m := cluster.New([]string{c.broker.Address()}, func(address string) cluster.Conn {
				return &struct{ cluster.Conn }{conn.New(address, conn.Options{Dial: c.dial, Observe: c.count})}
			})
			defer m.Close()
			c.Producer = produce.New(m, produce.Options{TransactionalID: "crier"})
			defer c.Close(t.Context())
			f(t, c, false)
		})
	})
}

// withTxnFixture runs f in virtual time, against a broker with that level of transaction.version.
func withTxnFixture(t *testing.T, level int16, pins map[wire.Key]int16, f func(t *testing.T, c *txnFixture)) {
	synctest.Test(t, func(t *testing.T) {
		b := testnode.StartPrivate(t)
		other, err := barnabas.Dial(t.Context(), b.Address(), barnabas.Dialer(b.Dial))
		must(t, err)
		defer other.Close()
		must(t, other.Admin().CreateTopics(t.Context(), admin.NewTopic{Name: "letters", Partitions: 1}))
		must(t, other.Admin().Downgrade(t.Context(), map[string]int16{"transaction.version": level}))
		c := &txnFixture{t: t, broker: b, held: make(chan []byte, 1)}
		c.client, err = barnabas.Dial(t.Context(), b.Address(), barnabas.Dialer(c.dial), barnabas.Observe(c.count), func(o *conn.Options) { o.Versions = pins })
		must(t, err)
		defer c.client.Close()
		c.Producer = c.client.Producer(produce.Options{TransactionalID: "crier"})
		defer c.Close(t.Context())
		f(t, c)
	})
}

func (c *txnFixture) count(e conn.Exchange) {
	if e.Key == wire.AddPartitionsToTxnKey || e.Key == wire.AddOffsetsToTxnKey {
		c.addRequests.Add(1)
	}
}

func (c *txnFixture) dial(ctx context.Context, address string) (net.Conn, error) {
	nc, err := c.broker.Dial(ctx, address)
	return holdingConn{nc, c}, err
}

type holdingConn struct {
	net.Conn
	c *txnFixture
}

func (l holdingConn) Write(frame []byte) (int, error) {
	// Only the first write of a large request begins with its size and key, but these requests are small.
	if key := l.c.holdKey.Load(); key != nil && *key == wire.Key(binary.BigEndian.Uint16(frame[wire.FrameSizeBytes:])) {
		l.c.holdKey.Store(nil)
		l.c.held <- slices.Clone(frame)
		return 0, &net.OpError{Op: "write", Err: net.ErrClosed}
	}
	return l.Conn.Write(frame)
}

// deliverHeld sends the held request to the broker, and waits for the response.
func (c *txnFixture) deliverHeld() {
	nc, err := c.broker.Dial(c.t.Context(), c.broker.Address())
	must(c.t, err)
	defer nc.Close()
	_, err = nc.Write(<-c.held)
	must(c.t, err)
	_, err = nc.Read(make([]byte, 100))
	must(c.t, err)
}

func (c *txnFixture) begin(value string) {
	c.t.Helper()
	must(c.t, c.Begin(c.t.Context()))
	must(c.t, c.Produce(c.t.Context(), barnabas.Record{Topic: "letters", Value: []byte(value)}))
}

func (c *txnFixture) sendOffset(next model.Offset) {
	c.t.Helper()
	must(c.t, c.SendOffsets(c.t.Context(), groupOffsets(next)))
}

func groupOffsets(next model.Offset) produce.GroupOffsets {
	return produce.GroupOffsets{Group: "criers", Next: map[model.Partition]model.Offset{{Topic: "letters"}: next}}
}

func (c *txnFixture) commit() {
	c.t.Helper()
	must(c.t, c.Commit(c.t.Context()))
}

func (c *txnFixture) wantCommitted(committed ...string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
	defer cancel()
	var got []string
	for r, err := range c.client.Consume(ctx, "letters", barnabas.Committed()) {
		if err == nil {
			got = append(got, string(r.Value))
		}
	}
	if !slices.Equal(got, committed) {
		c.t.Errorf("%q are committed, want %q", got, committed)
	}
}

// With transaction version 2, the producer does not add partitions and groups to the transaction itself.
func TestTransactionV2AddsPartitionsImplicitly(t *testing.T) {
	inBothVersions(t, func(t *testing.T, c *txnFixture, second bool) {
		for _, value := range []string{"a", "b"} {
			c.begin(value)
			c.sendOffset(1)
			c.commit()
		}
		c.wantCommitted("a", "b")
		if n := c.addRequests.Load(); (n == 0) != second {
			t.Errorf("%d AddPartitionsToTxn and AddOffsetsToTxn requests", n)
		}
	})
}

// An abort request is delayed and retried. When the delayed request arrives, it does not abort the records of the
// next transaction.
func TestDelayedAbortSparesNextTransaction(t *testing.T) {
	//test:race
	inBothVersions(t, func(t *testing.T, c *txnFixture, _ bool) {
		c.begin("aborted")
		c.holdKey.Store(new(wire.EndTxnKey))
		must(t, c.Abort(t.Context()))
		c.begin("a")
		c.deliverHeld()
		c.commit()
		c.wantCommitted("a")
	})
}

// Delayed offsets of an aborted transaction are not committed with the next transaction. That would make the group
// skip records.
func TestDelayedOffsetsAreNotCommitted(t *testing.T) {
	inBothVersions(t, func(t *testing.T, c *txnFixture, _ bool) {
		c.begin("aborted")
		c.holdKey.Store(new(wire.TxnOffsetCommitKey))
		c.sendOffset(9)
		must(t, c.Abort(t.Context()))
		c.begin("a")
		c.sendOffset(1)
		c.deliverHeld()
		c.commit()
		reader := c.client.Consumer(consume.Options{Group: "criers"})
		defer reader.Close(t.Context())
		at := model.Partition{Topic: "letters"}
		if got, err := reader.Committed(t.Context(), at); err != nil || got[at].Offset != 1 {
			t.Errorf("the group is at %v, %v", got, err)
		}
	})
}

// A commit that timed out may reach the broker before or after the abort. Abort reports whether the transaction was
// committed, and the producer stays usable.
func TestAbortReportsDelayedCommit(t *testing.T) {
	inBothVersions(t, func(t *testing.T, c *txnFixture, _ bool) {
		giveUp := func(value string) {
			c.begin(value)
			c.holdKey.Store(new(wire.EndTxnKey))
			short, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			defer cancel()
			if err := c.Commit(short); !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("a commit without a response: %v", err)
			}
		}
		giveUp("a")
		c.deliverHeld()
		if err := c.Abort(t.Context()); !errors.Is(err, produce.ErrCommitted) {
			t.Fatalf("an abort after the commit: %v", err)
		}
		giveUp("aborted")
		must(t, c.Abort(t.Context()))
		c.begin("aborted, too")
		c.deliverHeld()
		must(t, c.Abort(t.Context()))
		c.begin("b")
		c.commit()
		c.wantCommitted("a", "b")
	})
}

// A transaction that has timed out is not committed, whichever call detects that. With version 2 the producer stays
// usable.
func TestTransactionTimesOut(t *testing.T) {
	for _, withOffsets := range []bool{false, true} {
		inBothVersions(t, func(t *testing.T, c *txnFixture, second bool) {
			c.begin("slow")
			time.Sleep(2 * time.Minute)
			if withOffsets && c.SendOffsets(t.Context(), groupOffsets(1)) == nil {
				t.Error("SendOffsets succeeded after the timeout")
			}
			commit, abort := c.Commit(t.Context()), c.Abort(t.Context())
			if !second {
				if !errors.Is(commit, wire.ProducerFenced) || !errors.Is(abort, wire.ProducerFenced) {
					t.Errorf("commit: %v; abort: %v", commit, abort)
				}
				c.wantCommitted()
				return
			}
			if !errors.Is(commit, produce.ErrAbortRequired) || abort != nil {
				t.Errorf("commit: %v; abort: %v", commit, abort)
			}
			c.begin("a")
			c.commit()
			c.wantCommitted("a")
		})
	}
}

// An offset commit is waiting for a retry when its transaction is aborted. It does not affect the next transaction.
func TestAbortOvertakesOffsets(t *testing.T) {
	overtake := func(t *testing.T, c *txnFixture) {
		c.begin("a")
		c.sendOffset(1)
		c.commit()
		c.begin("aborted")
		c.holdKey.Store(new(wire.TxnOffsetCommitKey))
		sent := make(chan error)
		go func() { sent <- c.SendOffsets(t.Context(), groupOffsets(9)) }()
		<-c.held
		synctest.Wait()
		must(t, c.Abort(t.Context()))
		c.begin("b")
		c.sendOffset(2)
		if <-sent == nil {
			t.Error("SendOffsets succeeded after the abort")
		}
		c.commit()
		c.wantCommitted("a", "b")
	}
	inBothVersions(t, func(t *testing.T, c *txnFixture, _ bool) { overtake(t, c) })
	withTxnFixture(t, 2, beforeKafka25(), overtake)
}

func beforeKafka25() map[wire.Key]int16 { return map[wire.Key]int16{wire.InitProducerIDKey: 2} }

// Before Kafka 2.5, requesting a new producer epoch fences all other producers. The producer therefore must not
// request one just because a connection broke.
func TestEpochIsKeptBeforeKafka25(t *testing.T) {
	withTxnFixture(t, 2, beforeKafka25(), func(t *testing.T, c *txnFixture) {
		c.begin("a")
		c.holdKey.Store(new(wire.EndTxnKey))
		c.commit()
		if x, err := c.client.Admin().Transaction(t.Context(), "crier"); err != nil || x.Epoch != 0 {
			t.Errorf("%+v, %v", x, err)
		}
	})
}
