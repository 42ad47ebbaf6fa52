//go:build integration

package crash

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// history records a counter's values against the disks' logical clock.
type history struct {
	moments []int
	counts  []int64
}

func (h *history) record(moment int, count int64) {
	h.moments, h.counts = append(h.moments, moment), append(h.counts, count)
}

// at returns the last value recorded at or before a moment.
func (h *history) at(moment int) (count int64) {
	for i, m := range h.moments {
		if m <= moment {
			count = h.counts[i]
		}
	}
	return count
}

// load runs clients against a broker and records when each operation was acknowledged.
type load struct {
	t       *testing.T
	n       *node.Node
	d       *disks
	r       *rand.Rand
	numbers [partitions]history // The records acknowledged to each writer.
	// The requested start, acknowledged start and end offsets of the topic "trimmed", whose values are their offsets.
	requestedStarts, starts, ends history
	transactions                  history
	topics                        []topicLifetime
}

// topicLifetime describes a topic that is created, written and perhaps deleted. Its name may then be reused.
type topicLifetime struct {
	name string
	// The topic must exist from created to deleting, and be absent from deleted until its name is reused. A moment that
	// was never reached is 0.
	begun, created, deleting, deleted int
}

const churnPartitions = 12 // Enough partitions that a cut can fall between two of them.

func newLoad(t *testing.T, n *node.Node, d *disks, r *rand.Rand) *load {
	return &load{t: t, n: n, d: d, r: r}
}

func (l *load) client(opts ...kgo.Opt) (*kgo.Client, *kadm.Client) {
	l.t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(l.n.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.MetadataMinAge(10 * time.Millisecond),
	}, opts...)...)
	if err != nil {
		l.t.Fatal(err)
	}
	return c, kadm.NewClient(c)
}

// run puts load on the broker for a while, and completes the operations in progress.
func (l *load) run(duration time.Duration) {
	l.t.Helper()
	create(l.t, l.n)
	ctx, cancel := context.WithTimeout(l.t.Context(), testTimeout)
	defer cancel()
	end := time.Now().Add(duration)
	busy := func() bool { return time.Now().Before(end) && ctx.Err() == nil }
	var writers [partitions]*writer
	var running sync.WaitGroup
	for p := range writers {
		w := newWriter(l.t, l.n, int32(p), rand.New(rand.NewPCG(l.r.Uint64(), 0)))
		writers[p] = w
		running.Go(func() { w.run(ctx) })
	}
	for _, do := range []func(context.Context, func() bool) error{l.trim, l.transact, l.churnTopics} {
		running.Go(func() {
			if err := do(ctx, busy); err != nil {
				l.t.Error(err)
			}
		})
	}
	for busy() {
		for p, w := range writers {
			acknowledged := w.acknowledged.Load() // Read it before the moment is taken.
			l.numbers[p].record(l.d.moment(), acknowledged)
		}
		time.Sleep(5 * time.Millisecond)
	}
	for _, w := range writers {
		w.stop.Store(true)
	}
	running.Wait()
	if l.t.Failed() {
		l.t.FailNow()
	}
}

// trim writes records and deletes the oldest.
func (l *load) trim(ctx context.Context, busy func() bool) error {
	c, admin := l.client()
	defer c.Close()
	if _, err := admin.CreateTopic(ctx, 1, 1, nil, "trimmed"); err != nil {
		return err
	}
	for start, end := int64(0), int64(0); busy(); {
		for range 5 {
			record := &kgo.Record{Topic: "trimmed", Value: value(end, 100_000)}
			if err := c.ProduceSync(ctx, record).FirstErr(); err != nil {
				return err
			}
			end++
			l.ends.record(l.d.moment(), end)
		}
		start = max(start, end-1-start%7)
		l.requestedStarts.record(l.d.moment(), start)
		var to kadm.Offsets
		to.Add(kadm.Offset{Topic: "trimmed", At: start})
		done, err := admin.DeleteRecords(ctx, to)
		if err == nil {
			err = done.Error()
		}
		if err != nil {
			return err
		}
		l.starts.record(l.d.moment(), start)
	}
	return nil
}

func committed(transaction int64) bool { return transaction%3 != 2 }

// transact writes the number of each transaction to two partitions.
func (l *load) transact(ctx context.Context, busy func() bool) error {
	c, admin := l.client(kgo.TransactionalID("numbers"))
	defer c.Close()
	if _, err := admin.CreateTopic(ctx, 2, 1, nil, "transactions"); err != nil {
		return err
	}
	for i := int64(0); busy(); i++ {
		if err := c.BeginTransaction(); err != nil {
			return err
		}
		for p := range int32(2) {
			if err := c.ProduceSync(ctx, &kgo.Record{Topic: "transactions", Partition: p, Value: value(i, 10)}).FirstErr(); err != nil {
				return err
			}
		}
		if err := c.EndTransaction(ctx, kgo.TransactionEndTry(committed(i))); err != nil {
			return err
		}
		l.transactions.record(l.d.moment(), i+1)
	}
	return nil
}

// churnTopics creates topics, writes to each partition, and deletes four out of five topics.
func (l *load) churnTopics(ctx context.Context, busy func() bool) error {
	c, admin := l.client()
	defer c.Close()
	write := func(ctx context.Context, topic string) error {
		c, _ := l.client(kgo.DisableIdempotentWrite()) // Use a new client, without metadata of the previous topic of that name.
		defer c.Close()
		var records []*kgo.Record
		for p := range int32(churnPartitions) {
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: value(1, 10)})
		}
		return c.ProduceSync(ctx, records...).FirstErr()
	}
	for i := int64(0); busy(); i++ {
		x := topicLifetime{name: fmt.Sprintf("life-%d", i%5), begun: l.d.moment()}
		if i%5 == 4 {
			x.name += "-" + strconv.FormatInt(i, 10)
		}
		if _, err := admin.CreateTopic(ctx, churnPartitions, 1, nil, x.name); err != nil {
			return fmt.Errorf("create %s: %w", x.name, err)
		}
		if err := write(ctx, x.name); err != nil {
			return fmt.Errorf("write %s: %w", x.name, err)
		}
		x.created = l.d.moment()
		if i%5 != 4 {
			x.deleting = l.d.moment()
			if _, err := admin.DeleteTopic(ctx, x.name); err != nil {
				return fmt.Errorf("delete %s: %w", x.name, err)
			}
			x.deleted = l.d.moment()
		}
		l.topics = append(l.topics, x)
	}
	return nil
}

// check verifies that the broker has everything that it acknowledged before a moment.
func (l *load) check(moment int) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), testTimeout)
	defer cancel()
	c, admin := l.client()
	defer c.Close()
	topics, err := admin.ListTopicsWithInternal(ctx)
	if err != nil {
		l.t.Fatal(err)
	}
	ends, err := admin.ListEndOffsets(ctx, topics.Names()...)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		l.t.Fatalf("not every partition is online: %v", err)
	}
	l.checkTopics(moment, ends)
	if topics.Has("trimmed") {
		l.checkTrimmed(ctx, moment, admin)
	}
	if topics.Has("transactions") {
		l.checkTransactions(ctx, l.transactions.at(moment))
	}
	if topics.Has(topic) {
		var all [partitions]int64
		for p := range all {
			all[p] = l.numbers[p].at(moment)
		}
		check(l.t, l.n, all)
	}
	for name, acked := range map[string]int64{"trimmed": l.ends.at(moment), "transactions": l.transactions.at(moment), topic: l.numbers[0].at(moment)} {
		if acked > 0 && !topics.Has(name) {
			l.t.Errorf("topic %s is gone", name)
		}
	}
}

func (l *load) checkTopics(moment int, ends kadm.ListedOffsets) {
	l.t.Helper()
	for i, x := range l.topics {
		next := l.d.moment() + 1
		for _, y := range l.topics[i+1:] {
			if y.name == x.name {
				next = y.begun
				break
			}
		}
		there := ends[x.name]
		if x.deleted > 0 && x.deleted <= moment && moment < next && len(there) > 0 {
			l.t.Errorf("%s was deleted but still exists", x.name)
		}
		for p := range int32(churnPartitions) {
			if x.created <= moment && (x.deleted == 0 || moment < x.deleting) && there[p].Offset != 1 {
				l.t.Errorf("%s-%d was written, and ends at %d", x.name, p, there[p].Offset)
			}
		}
	}
}

// checkTrimmed verifies that acknowledged records exist unless their deletion was requested, and that records whose
// deletion was acknowledged do not.
func (l *load) checkTrimmed(ctx context.Context, moment int, admin *kadm.Client) {
	l.t.Helper()
	starts, err := admin.ListStartOffsets(ctx, "trimmed")
	if err != nil {
		l.t.Fatal(err)
	}
	start, _ := starts.Lookup("trimmed", 0)
	if start.Offset < l.starts.at(moment) || start.Offset > l.requestedStarts.at(moment) {
		l.t.Errorf("trimmed starts at %d, want %d to %d", start.Offset, l.starts.at(moment), l.requestedStarts.at(moment))
	}
	c, _ := l.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"trimmed": {0: kgo.NewOffset().AtStart()}}))
	defer c.Close()
	for next := start.Offset; next < l.ends.at(moment); {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			l.t.Fatalf("trimmed, at %d of %d: %v", next, l.ends.at(moment), err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset != next || string(r.Value) != string(value(next, 100_000)) {
				l.t.Errorf("trimmed: at %d, want %d, or another value", r.Offset, next)
			}
			next++
		})
	}
}

// checkTransactions verifies that both partitions hold the committed records and no aborted ones. Markers may still
// be in flight.
func (l *load) checkTransactions(ctx context.Context, ended int64) {
	l.t.Helper()
	beginning := kgo.NewOffset().AtStart()
	c, _ := l.client(kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"transactions": {0: beginning, 1: beginning}}))
	defer c.Close()
	last := ended - 1
	for last >= 0 && !committed(last) {
		last--
	}
	for next := [2]int64{}; min(next[0], next[1]) <= last; {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			l.t.Fatalf("transactions, at %d of %d: %v", next, ended, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			want := next[r.Partition]
			if number := int64(binary.BigEndian.Uint64(r.Value)); number != want {
				l.t.Errorf("transactions-%d has %d, want %d", r.Partition, number, want)
			}
			for want++; !committed(want); want++ {
			}
			next[r.Partition] = want
		})
	}
}
