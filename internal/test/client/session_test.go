package client_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/broker/running"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/group"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/wire"
)

// pipeline is a broker with a topic "input", whose records the tests copy to "output".
type pipeline struct {
	t      *testing.T
	broker *running.Broker
	client *barnabas.Client
	values []string
}

func newPipeline(t *testing.T, records int) *pipeline {
	b := testnode.StartPrivate(t)
	p := &pipeline{t: t, broker: b, client: dial(t, b.Address(), barnabas.Dialer(b.Dial))}
	must(t, p.client.Admin().CreateTopics(t.Context(), admin.NewTopic{Name: "input", Partitions: 4}, admin.NewTopic{Name: "output", Partitions: 1}))
	for i := range records {
		value := fmt.Sprintf("%03d", i)
		p.values = append(p.values, value)
		must(t, p.client.Produce(t.Context(), barnabas.Record{Topic: "input", Key: []byte(value), Value: []byte(value)}))
	}
	return p
}

func (p *pipeline) session(cl *barnabas.Client, id string, o consume.Options) *barnabas.TransactSession {
	o.Group, o.Topics, o.MaxRecords = "copiers", []string{"input"}, 3
	s, err := cl.TransactSession(o, produce.Options{TransactionalID: id})
	must(p.t, err)
	p.t.Cleanup(func() { s.Close(p.t.Context()) })
	return s
}

// copyToOutput changes the input in place, which a transform may do.
func copyToOutput(records []barnabas.Record) ([]barnabas.Record, error) {
	for i := range records {
		records[i].Topic = "output"
	}
	return records, nil
}

// drain runs transactions until no input has arrived for ten minutes.
func (p *pipeline) drain(s *barnabas.TransactSession, transform func([]barnabas.Record) ([]barnabas.Record, error)) {
	for {
		ctx, cancel := context.WithTimeout(p.t.Context(), 10*time.Minute)
		err := s.Transact(ctx, transform)
		cancel()
		if err != nil {
			if !errors.Is(err, context.DeadlineExceeded) {
				p.t.Error(err)
			}
			return
		}
	}
}

// wantEachRecordOnce checks the committed output, and that a new member finds nothing left to process.
func (p *pipeline) wantEachRecordOnce(sessions ...*barnabas.TransactSession) {
	p.t.Helper()
	for _, s := range sessions {
		must(p.t, s.Close(p.t.Context()))
	}
	p.drain(p.session(p.client, "successor", consume.Options{MaxWait: time.Minute}), func(input []barnabas.Record) ([]barnabas.Record, error) {
		return nil, fmt.Errorf("the offsets of %d records were not committed", len(input))
	})
	ctx, cancel := context.WithTimeout(p.t.Context(), 5*time.Second)
	defer cancel()
	var got []string
	for r, err := range p.client.Consume(ctx, "output", barnabas.Committed()) {
		if err == nil {
			got = append(got, string(r.Value))
		}
	}
	if slices.Sort(got); !slices.Equal(got, p.values) {
		p.t.Errorf("the output is %q, want %q", got, p.values)
	}
}

// TestSessionIsExactlyOnceAcrossRebalances stalls one member in the middle of a transaction. The group gives its
// partitions to the other member, and the stalled member rejoins later.
func TestSessionIsExactlyOnceAcrossRebalances(t *testing.T) {
	//test:quick,race
	for name, o := range map[string]consume.Options{
		"consumer":    {Protocol: group.Consumer},
		"eager":       {Protocol: group.Classic},
		"cooperative": {Protocol: group.Classic, Strategies: []group.Strategy{group.CooperativeSticky}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPipeline(t, 90)
				o.RebalanceTimeout, o.MaxWait = 10*time.Second, time.Minute
				var processed atomic.Int32
				var members sync.WaitGroup
				sessions := []*barnabas.TransactSession{p.session(p.client, "a", o), p.session(p.client, "b", o)}
				for i, s := range sessions {
					calls := 0
					members.Go(func() {
						p.drain(s, func(input []barnabas.Record) ([]barnabas.Record, error) {
							processed.Add(int32(len(input)))
							time.Sleep(2 * time.Second)
							if calls++; i == 0 && calls == 6 {
								time.Sleep(20 * time.Second)
							}
							return copyToOutput(input)
						})
					})
					time.Sleep(5 * time.Second)
				}
				members.Wait()
				if int(processed.Load()) <= len(p.values) {
					t.Error("no transaction was interrupted")
				}
				p.wantEachRecordOnce(sessions...)
			})
		})
	}
}

func TestSessionRedeliversAfterFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeline(t, 10)
		s := p.session(p.client, "a", consume.Options{MaxWait: time.Minute})
		must(t, s.Transact(t.Context(), copyToOutput))
		// The session must not mistake the application's error for a rebalance.
		if err := s.Transact(t.Context(), func([]barnabas.Record) ([]barnabas.Record, error) { return nil, wire.IllegalGeneration }); !errors.Is(err, wire.IllegalGeneration) {
			t.Fatalf("a failing transform: %v", err)
		}
		err := s.Transact(t.Context(), func(input []barnabas.Record) ([]barnabas.Record, error) {
			output, _ := copyToOutput(input)
			return append(output, barnabas.Record{Topic: "output", Value: make([]byte, 2<<20)}), nil
		})
		if !errors.Is(err, wire.MessageTooLarge) {
			t.Fatalf("an oversized record: %v", err)
		}
		p.drain(s, copyToOutput)
		p.wantEachRecordOnce(s)
	})
}

// outage breaks all connections at the next EndTxn request, before or after the broker receives it.
type outage struct {
	armed, down atomic.Bool
	deliver     bool
}

type outageConn struct {
	net.Conn
	*outage
}

func (c outageConn) Write(frame []byte) (int, error) {
	if len(frame) >= 6 && wire.Key(binary.BigEndian.Uint16(frame[4:])) == wire.EndTxnKey && c.armed.Swap(false) {
		c.down.Store(true)
		if c.deliver {
			return c.Conn.Write(frame)
		}
	}
	if c.down.Load() {
		return 0, &net.OpError{Op: "write", Err: net.ErrClosed}
	}
	return c.Conn.Write(frame)
}

func (c outageConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.down.Load() {
		return 0, &net.OpError{Op: "read", Err: net.ErrClosed}
	}
	return n, err
}

func TestSessionResolvesCommitWithUnknownOutcome(t *testing.T) {
	for _, version := range []int16{1, 2} {
		for _, delivered := range []bool{false, true} {
			t.Run(fmt.Sprintf("transaction.version=%d,delivered=%t", version, delivered), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					p := newPipeline(t, 10)
					must(t, p.client.Admin().Downgrade(t.Context(), map[string]int16{"transaction.version": version}))
					network := &outage{deliver: delivered}
					s := p.session(dial(t, p.broker.Address(), barnabas.Dialer(func(ctx context.Context, address string) (net.Conn, error) {
						c, err := p.broker.Dial(ctx, address)
						return outageConn{c, network}, err
					})), "a", consume.Options{MaxWait: time.Minute})
					must(t, s.Transact(t.Context(), copyToOutput))
					network.armed.Store(true)
					for range 2 { // The second call cannot resolve the transaction either.
						ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
						err := s.Transact(ctx, copyToOutput)
						cancel()
						if err == nil {
							t.Fatal("Transact succeeded during the outage")
						}
					}
					network.down.Store(false)
					p.drain(s, copyToOutput)
					p.wantEachRecordOnce(s)
				})
			})
		}
	}
}

func TestSessionIsFencedBySameTransactionalID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeline(t, 10)
		zombie := p.session(p.client, "a", consume.Options{})
		must(t, zombie.Transact(t.Context(), copyToOutput))
		successor := p.client.Producer(produce.Options{TransactionalID: "a"})
		must(t, errors.Join(successor.Begin(t.Context()), successor.Close(t.Context())))
		for range 2 {
			if err := zombie.Transact(t.Context(), copyToOutput); !errors.Is(err, wire.ProducerFenced) {
				t.Fatalf("got %v, want PRODUCER_FENCED", err)
			}
		}
		must(t, zombie.Close(t.Context()))
		s := p.session(p.client, "a", consume.Options{MaxWait: time.Minute})
		p.drain(s, copyToOutput)
		p.wantEachRecordOnce(s)
	})
}

func TestSessionRejectsUnsafeOptions(t *testing.T) {
	f := func(in consume.Options, out produce.Options) {
		t.Helper()
		if _, err := new(barnabas.Client).TransactSession(in, out); err == nil {
			t.Errorf("accepted %+v and %+v", in, out)
		}
	}
	topics, out := []string{"input"}, produce.Options{TransactionalID: "a"}
	f(consume.Options{Topics: topics}, out)
	f(consume.Options{Group: "g"}, out)
	f(consume.Options{Group: "g", Topics: topics, CommitEvery: time.Second}, out)
	f(consume.Options{Group: "g", Topics: topics}, produce.Options{})
	f(consume.Options{Group: "g", Topics: topics}, produce.Options{TransactionalID: "a", Acks: produce.LeaderAck})
}
