//go:build integration

package crash

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestMain(m *testing.M) { node.Main(m) }

const (
	topic       = "crash"
	partitions  = 8 // Idempotent producers write to half of them.
	testTimeout = 2 * time.Minute
)

// The broker is killed at random times while one producer per partition writes numbers. Small segments make the logs
// roll too.
func TestAckedRecordsSurviveKill(t *testing.T) {
	n := node.Start(t, "log.segment.bytes=1048576", "log.index.interval.bytes=512")
	seed := seeds.One(t)
	r := rand.New(rand.NewPCG(seed, 0))
	create(t, n)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var writers [partitions]*writer
	var running sync.WaitGroup
	for p := range writers {
		w := newWriter(t, n, int32(p), rand.New(rand.NewPCG(seed, uint64(p)+1)))
		writers[p] = w
		running.Go(func() { w.run(ctx) })
	}
	for round := range node.Rounds(t, 10) {
		time.Sleep(time.Duration(r.IntN(400)) * time.Millisecond)
		n.Kill()
		n.Again()
		before := acknowledged(&writers)
		for end := time.Now().Add(testTimeout); acknowledged(&writers) < before+partitions; time.Sleep(10 * time.Millisecond) {
			if t.Failed() || time.Now().After(end) {
				t.Fatalf("round %d: nothing is acknowledged any more", round)
			}
		}
		if t.Failed() {
			t.Fatalf("round %d", round)
		}
	}
	for _, w := range writers {
		w.stop.Store(true)
	}
	done := make(chan struct{})
	go func() { running.Wait(); close(done) }()
	select {
	case <-done:
	case <-time.After(testTimeout):
		t.Fatal("timed out waiting for the writers")
	}
	n.Kill() // Kill it once more, with every record acknowledged and none in flight.
	n.Again()
	t.Logf("%d records acknowledged", acknowledged(&writers))
	var all [partitions]int64
	for p, w := range writers {
		all[p] = w.acknowledged.Load()
	}
	check(t, n, all)
}

func idempotent(partition int) bool { return partition%2 == 0 }

func acknowledged(writers *[partitions]*writer) (sum int64) {
	for _, w := range writers {
		sum += w.acknowledged.Load()
	}
	return sum
}

func create(t *testing.T, n *node.Node) {
	t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(n.Addr))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if _, err := kadm.NewClient(c).CreateTopic(ctx, partitions, 1, nil, topic); err != nil {
		t.Fatal(err)
	}
}

// writer writes 0, 1, 2, … to its partition.
type writer struct {
	t            *testing.T
	c            *kgo.Client
	r            *rand.Rand
	partition    int32
	stop         atomic.Bool  // Set to stop producing.
	acknowledged atomic.Int64 // All lower numbers were acknowledged.
}

func newWriter(t *testing.T, n *node.Node, partition int32, r *rand.Rand) *writer {
	t.Helper()
	opts := []kgo.Opt{
		kgo.SeedBrokers(n.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerBatchCompression(kgo.Lz4Compression(), kgo.NoCompression()),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }), kgo.MetadataMinAge(20 * time.Millisecond),
		kgo.DialTimeout(time.Second),
		kgo.AlwaysRetryEOF(), // The broker may die right after accepting a connection.
	}
	if !idempotent(int(partition)) {
		opts = append(opts, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(1))
	}
	c, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return &writer{t: t, c: c, r: r, partition: partition}
}

// run keeps a few records of very different size in flight.
func (w *writer) run(ctx context.Context) {
	const inFlight = 100
	free := make(chan struct{}, inFlight)
	var pending sync.WaitGroup
	for number := int64(0); !w.stop.Load() && ctx.Err() == nil; number++ {
		select {
		case free <- struct{}{}:
		case <-ctx.Done():
			return
		}
		pending.Add(1)
		record := &kgo.Record{Topic: topic, Partition: w.partition, Value: value(number, w.r.IntN(1<<w.r.IntN(13)))}
		w.c.Produce(ctx, record, func(_ *kgo.Record, err error) {
			defer pending.Done()
			<-free
			switch {
			case err == nil && !w.acknowledged.CompareAndSwap(number, number+1):
				w.t.Errorf("partition %d: %d was acknowledged before %d", w.partition, number, w.acknowledged.Load())
			case err != nil && !errors.Is(err, context.Canceled):
				w.t.Errorf("partition %d: %d: %v", w.partition, number, err)
			}
		})
	}
	pending.Wait()
}

// value returns a value that begins with the number. The remaining bytes are derived from it.
func value(number int64, size int) []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(number))
	for i := range size {
		b = append(b, byte(number)+byte(i*i))
	}
	return b
}

// check reads all partitions and verifies that they hold every acknowledged record. Those of idempotent producers
// hold each number once, in order. The others may repeat a run of numbers after a lost response, but never have a
// gap.
func check(t *testing.T, n *node.Node, acknowledged [partitions]int64) {
	t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	listed, err := kadm.NewClient(c).ListEndOffsets(ctx, topic)
	if err != nil || listed.Error() != nil {
		t.Fatal(err, listed.Error())
	}
	var next, offset [partitions]int64
	repeated := 0
	incomplete := func() bool {
		for p := range partitions {
			if end, _ := listed.Lookup(topic, int32(p)); offset[p] < end.Offset {
				return true
			}
		}
		return false
	}
	for incomplete() {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			p := r.Partition
			number := int64(binary.BigEndian.Uint64(r.Value))
			if string(r.Value) != string(value(number, len(r.Value)-8)) {
				t.Errorf("partition %d offset %d: number %d is damaged", p, r.Offset, number)
			}
			if r.Offset != offset[p] {
				t.Errorf("partition %d: offset %d, want %d", p, r.Offset, offset[p])
			}
			offset[p] = r.Offset + 1
			if number > next[p] || number < next[p] && idempotent(int(p)) {
				t.Errorf("partition %d offset %d (idempotent %v): %d, want %d", p, r.Offset, idempotent(int(p)), number, next[p])
			}
			if number < next[p] {
				repeated++
			}
			next[p] = max(next[p], number+1)
		})
		if t.Failed() {
			t.FailNow()
		}
	}
	for p, want := range acknowledged {
		if next[p] < want {
			t.Errorf("partition %d (idempotent %v): %d records acknowledged, %d found", p, idempotent(p), want, next[p])
		}
	}
	t.Log(summary(next, repeated))
}

func summary(next [partitions]int64, repeated int) string {
	sum := int64(0)
	for _, n := range next {
		sum += n
	}
	return fmt.Sprintf("%d numbers found, and %d duplicates from non-idempotent producers", sum, repeated)
}
