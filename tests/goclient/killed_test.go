//go:build integration

package goclient

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// memberKilled drops a member's connections, as kill -9 would. After its session timeout, another member gets
// exactly the uncommitted records.
func memberKilled(t *testing.T, s *site) {
	for name, o := range s.protocols() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, m, topic := enough(t), dial(t, s.addr), "orphans-"+name
			s.create(t, admin.NewTopic{Name: topic, Partitions: partitions})
			o.Group, o.Topics, o.CommitEvery, o.SessionTimeout = topic, []string{topic}, -1, 10*time.Second
			if name == "consumer" {
				const session = "consumer.session.timeout.ms"
				a, of := admin.New(m), admin.Resource{Kind: admin.GroupResource, Name: topic}
				must(t, a.ChangeSettings(ctx, map[admin.Resource][]admin.Change{of: {{Name: session, Value: "10000"}}}))
				soon(t, func() error {
					now, err := a.Settings(ctx, []admin.Resource{of}, session)
					return unless(err == nil && *now[of][0].Value == "10000", "%v, %v", now, err)
				})
			}
			read := func(c *consume.Consumer, from model.Offset) {
				t.Helper()
				seen := map[string]bool{}
				for len(seen) < 10*partitions {
					records, err := c.Poll(ctx)
					must(t, err)
					for _, r := range records {
						must(t, unless(r.Offset >= from, "record %d of partition %d was committed", r.Offset, r.Partition))
						seen[fmt.Sprint(r.Partition, r.Offset)] = true
					}
				}
			}
			life, kill := context.WithCancel(ctx)
			defer kill()
			first := mortal(life, t, s).Consumer(o)
			defer first.Close(life)
			write(t, m, topic)
			read(first, 0)
			must(t, first.Commit(ctx))
			write(t, m, topic)
			read(first, 10)
			kill()
			second := consume.New(m, o)
			defer second.Close(ctx)
			read(second, 10)
		})
	}
}

// killableClient returns a client whose connections close when the context ends.
func mortal(life context.Context, t *testing.T, s *site) *barnabas.Client {
	t.Helper()
	cl, err := barnabas.Dial(life, s.addr, barnabas.Dialer(func(_ context.Context, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(life, "tcp", addr)
		if err == nil {
			context.AfterFunc(life, func() { c.Close() })
		}
		return c, err
	}))
	must(t, err)
	t.Cleanup(func() { cl.Close() })
	return cl
}

// The pipeline's topics have one partition per codec. A record's value is its index in the partition.
const (
	grain, flour = "grain", "flour"
	lanes        = int(record.Zstd) + 1
	miller       = "miller" // The group and transactional ID of the copier.
)

// pipeline runs producers, a transactional copier and consumer groups concurrently.
type mill struct {
	t    *testing.T
	site *site
	m    *cluster.Map
	sent counts
	read map[string]*counts // By group.
	// ending is held while the copier ends a transaction.
	ending sync.Mutex
}

type counts [lanes]atomic.Int64

// brokersKilled runs a pipeline while leaders, coordinators and the controller are killed and moved. Each record
// must be stored once and copied once, in order, and no committed record may be redelivered.
func brokersKilled(t *testing.T, s *site) {
	w := &mill{t: t, site: s, m: dial(t, s.addr), read: map[string]*counts{}}
	s.create(t, admin.NewTopic{Name: grain, Partitions: int32(lanes)})
	s.create(t, admin.NewTopic{Name: flour, Partitions: int32(lanes)})
	ctx, stop := context.WithCancel(t.Context())
	writing, stopWriting := context.WithCancel(ctx)
	var writers, others sync.WaitGroup
	defer others.Wait()
	defer writers.Wait()
	defer stop()
	defer stopWriting()
	for lane := range lanes {
		writers.Go(func() { w.write(writing, lane) })
	}
	others.Go(func() { w.copy(ctx) })
	for name, o := range s.protocols() {
		read := new(counts)
		o.Group = "bakers-" + name
		w.read[o.Group] = read
		others.Go(func() { w.consume(ctx, o, read) })
	}
	w.catchUp(1)
	w.harm()
	stopWriting()
	writers.Wait()
	w.catchUp(0)
	total := 0
	for lane := range lanes {
		total += int(w.sent[lane].Load())
	}
	for _, topic := range []string{grain, flour} {
		var next [lanes]int
		for _, r := range readAll(t, s.addr, topic, total) {
			must(t, unless(string(r.Value) == fmt.Sprint(next[r.Partition]), "%s-%d: record %s is number %d", topic, r.Partition, r.Value, next[r.Partition]))
			next[r.Partition]++
		}
	}
}

func (w *mill) harm() {
	t, nodes := w.t, w.site.nodes
	if len(nodes) == 1 {
		w.killOnly(nodes[1])
		nodes[1].Again()
		w.catchUp(1)
		return
	}
	// One of them is the controller when its turn comes.
	for id, n := range nodes {
		w.lead(id)
		a := admin.New(dial(t, w.site.addr))
		w.administer(a, fmt.Sprint("before-", id)) // This makes all of its cached metadata stale after the kill.
		n.Kill()
		w.administer(a, fmt.Sprint("without-", id))
		w.catchUp(1)
		n.Again()
	}
}

// killOnly kills the only node: Barnabas at any time, Kafka only while no transaction is ending. Kafka 4.4.0 would
// start without leaders, treat the partitions as deleted, and omit their markers.
func (w *mill) killOnly(n process) {
	if _, isKafka := n.(*peer); isKafka && w.site.speaks(wire.DescribeTransactionsKey, 0) {
		w.ending.Lock()
		defer w.ending.Unlock()
		soon(w.t, func() error {
			x, err := admin.New(w.m).Transaction(enough(w.t), miller)
			return unless(err == nil && !strings.HasPrefix(x.State, "Prepare"), "%+v, %v", x, err)
		})
	}
	n.Kill()
}

// lead makes a node the leader of the pipeline's partitions, and every coordinator.
func (w *mill) lead(id model.NodeID) {
	t, ctx, a := w.t, enough(w.t), admin.New(w.m)
	soon(t, func() error {
		topics, err := a.Topics(ctx, grain, flour, "__consumer_offsets", "__transaction_state")
		if err != nil {
			return err
		}
		moves := map[model.Partition][]model.NodeID{}
		for _, topic := range topics {
			for _, p := range topic.Partitions {
				if p.Leader != id || len(p.InSync) < 3 {
					moves[model.Partition{Topic: topic.Name, Index: p.Index}] = []model.NodeID{id, id%3 + 1, (id+1)%3 + 1}
				}
			}
		}
		if len(moves) == 0 {
			return nil
		}
		return fmt.Errorf("%v are not there yet: %v, %v", moves, a.Reassign(ctx, moves), a.ElectLeaders(ctx, slices.Collect(maps.Keys(moves))...))
	})
	soon(t, func() error {
		group, txn := coordinator(t, w.m, cluster.OfGroup, miller), coordinator(t, w.m, cluster.OfTransaction, miller)
		return unless(group == id && txn == id, "nodes %d and %d coordinate, not %d", group, txn, id)
	})
	w.catchUp(1)
}

// administer sends concurrent admin requests to leaders, coordinators, the controller and all nodes.
func (w *mill) administer(a *admin.Client, topic string) {
	ctx := enough(w.t)
	var all sync.WaitGroup
	check := func(_ any, err error) {
		if err != nil {
			w.t.Errorf("%s: %v", topic, err)
		}
	}
	all.Go(func() { check(a.Ends(ctx, grain)) })
	all.Go(func() { check(a.Lag(ctx, miller)) })
	all.Go(func() { check(a.Group(ctx, miller)) })
	all.Go(func() { check(a.Transaction(ctx, miller)) })
	all.Go(func() { check(a.Groups(ctx)) })
	all.Go(func() { check(a.Create(ctx, admin.NewTopic{Name: topic, Replicas: 2})) })
	all.Wait()
}

// catchUp waits until all groups have committed the records sent so far, plus more.
func (w *mill) catchUp(more int64) {
	w.t.Helper()
	var goal [lanes]int64
	for lane := range lanes {
		goal[lane] = w.sent[lane].Load() + more
	}
	for group, read := range w.read {
		for lane := range lanes {
			soon(w.t, func() error {
				if w.t.Failed() {
					w.t.FailNow()
				}
				n := read[lane].Load()
				return unless(n >= goal[lane], "%s have %d records of %d of partition %d", group, n, goal[lane], lane)
			})
		}
	}
}

func (w *mill) write(writing context.Context, lane int) {
	p := producer(w.t, w.site, produce.Options{Codec: record.Codec(lane), Partitioner: produce.ByHand, Timeout: 3 * patience})
	for i := 0; writing.Err() == nil; i++ {
		err := p.Send(w.t.Context(), cluster.Record{Topic: grain, Partition: int32(lane), Value: fmt.Append(nil, i)}, func(r produce.Result) {
			if (r.Err != nil || r.Offset != model.Offset(i)) && !w.t.Failed() {
				w.t.Errorf("record %d: %+v", i, r)
			}
		})
		if err != nil {
			w.t.Error(err)
			return
		}
		w.sent[lane].Add(1)
		time.Sleep(5 * time.Millisecond)
	}
}

// copy is a consume-transform-produce loop that aborts every fifth transaction.
func (w *mill) copy(ctx context.Context) {
	m := dial(w.t, w.site.addr)
	in := consume.New(m, consume.Options{Group: miller, Topics: []string{grain}, Isolation: consume.ReadCommitted, CommitEvery: -1, MaxRecords: 10_000})
	defer in.Close(ctx)
	out := produce.New(m, produce.Options{TransactionalID: miller, Partitioner: produce.ByHand, TransactionTimeout: 3 * patience})
	defer out.Close(ctx)
	for round := 1; ctx.Err() == nil; round++ {
		records, err := in.Poll(ctx)
		if err != nil {
			w.passes(ctx, err)
			continue
		}
		for i := range records {
			records[i].Topic = flour
		}
		offsets := produce.GroupOffsets{Group: miller, Next: in.Positions()}
		if w.site.speaks(wire.TxnOffsetCommitKey, 3) {
			offsets.Member, offsets.Generation, _ = in.Membership()
		}
		err = errors.Join(out.Begin(ctx), out.Produce(ctx, records...), out.SendOffsets(ctx, offsets))
		if err == nil && round%5 != 0 {
			if err = w.end(ctx, out.Commit); err == nil {
				continue
			}
		}
		if err != nil && ctx.Err() == nil {
			w.t.Logf("a transaction fails: %v", err)
		}
		switch err := w.end(ctx, out.Abort); {
		case err == nil:
			in.Again()
		case !errors.Is(err, produce.ErrCommitted) && ctx.Err() == nil:
			w.t.Errorf("abort: %v", err)
			return
		}
	}
}

func (w *mill) end(ctx context.Context, how func(context.Context) error) error {
	w.ending.Lock()
	defer w.ending.Unlock()
	return how(ctx)
}

// consume counts the records that it has committed. It may rewind only after losing partitions, and only to the
// committed offset.
func (w *mill) consume(ctx context.Context, o consume.Options, committed *counts) {
	var next, least [lanes]int64
	o.Topics, o.Isolation, o.MaxRecords = []string{flour}, consume.ReadCommitted, 10_000
	o.OnLost = func(_ context.Context, list []model.Partition) {
		for _, p := range list {
			least[p.Index] = committed[p.Index].Load()
		}
	}
	c := consume.New(dial(w.t, w.site.addr), o)
	defer c.Close(ctx)
	for ctx.Err() == nil {
		records, err := c.Poll(ctx)
		w.passes(ctx, err)
		for _, r := range records {
			n, _ := strconv.ParseInt(string(r.Value), 10, 64)
			if n < least[r.Partition] || n > next[r.Partition] {
				w.t.Errorf("%s: record %d of partition %d arrived instead of %d, in\n%s", o.Group, n, r.Partition, next[r.Partition], w.around(ctx, r))
				return
			}
			next[r.Partition], least[r.Partition] = n+1, n+1
		}
		if err := c.CommitRecords(ctx, records...); err == nil {
			for _, r := range records {
				committed[r.Partition].Store(next[r.Partition])
			}
		} else if !errors.Is(err, consume.ErrNotAssigned) {
			w.passes(ctx, err)
		}
	}
}

// dumpLogBefore formats the batches before a record, including aborted ones. That shows whether the copier skipped
// records, its commit was lost, or the consumer is wrong.
func (w *mill) around(ctx context.Context, r cluster.Record) string {
	q := wire.NewFetchRequest()
	q.IsolationLevel = int8(consume.ReadCommitted)
	topic := wire.Extend(&q.Topics)
	topic.Topic = r.Topic
	p := wire.Extend(&topic.Partitions)
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = r.Partition, int64(max(0, r.Offset-100)), 1<<20
	leader, err := w.m.Leader(ctx, r.Topic, r.Partition)
	if err != nil {
		return err.Error()
	}
	answer, err := cluster.Ask[*wire.FetchResponse](ctx, leader, q)
	if err != nil || len(answer.Responses) == 0 {
		return fmt.Sprint(answer, err)
	}
	a := answer.Responses[0].Partitions[0]
	text := fmt.Sprintf("%v; aborted: %v\n", wire.ErrorCode(a.ErrorCode), a.AbortedTransactions)
	for b, rest, err := record.Next(a.Records); err == nil && b.BaseOffset() <= r.Offset; b, rest, err = record.Next(rest) {
		text += fmt.Sprintf("offset %d, leader's epoch %d, producer's %d:", b.BaseOffset(), b.LeaderEpoch(), b.ProducerEpoch())
		if marker, err := b.Control(); err == nil {
			text += fmt.Sprintf(" %+v\n", marker)
			continue
		}
		for r := range b.Records(0) {
			text += " " + string(r.Value)
		}
		text += "\n"
	}
	return text
}

// failUnlessRetriable ignores the errors that a long broker outage causes.
func (w *mill) passes(ctx context.Context, err error) {
	w.t.Helper()
	if err != nil && ctx.Err() == nil && !cluster.Retriable(err) && !errors.Is(err, cluster.ErrNoBroker) {
		w.t.Error(err)
	}
}

func coordinator(t *testing.T, m *cluster.Map, kind cluster.CoordinatorKind, key string) (id model.NodeID) {
	t.Helper()
	soon(t, func() error {
		m.ForgetCoordinator(kind, key)
		b, err := m.Coordinator(enough(t), kind, key)
		if err != nil {
			return err
		}
		nodes, err := m.Nodes(enough(t))
		for _, n := range nodes {
			if n.Address == b.(*conn.Conn).Address() {
				id = n.ID
			}
		}
		return err
	})
	return id
}
