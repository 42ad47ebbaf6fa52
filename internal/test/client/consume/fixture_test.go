package consume_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/barnabastest"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// bootstrap returns $BARNABAS_TEST_CLUSTER, the host:port of any Kafka cluster. If that is unset, it starts a broker
// for the test.
func bootstrap(t testing.TB) string {
	t.Helper()
	if address := os.Getenv("BARNABAS_TEST_CLUSTER"); address != "" {
		return address
	}
	return barnabastest.Start(t, "group.consumer.heartbeat.interval.ms=100", "group.consumer.min.heartbeat.interval.ms=100").Address()
}

// endpoint is a broker's address and the options for connecting to it.
type endpoint struct {
	address string
	options conn.Options
}

// inVirtualTime runs a test in virtual time, unless $BARNABAS_TEST_CLUSTER names a real cluster.
func inVirtualTime(t *testing.T, f func(*testing.T, endpoint)) {
	if address := os.Getenv("BARNABAS_TEST_CLUSTER"); address != "" {
		f(t, endpoint{address: address})
		return
	}
	synctest.Test(t, func(t *testing.T) { f(t, privateBroker(t)) })
}

// privateBroker starts a broker without a port, because a socket would stop virtual time.
func privateBroker(t *testing.T) endpoint {
	t.Helper()
	b := testnode.StartPrivate(t)
	return endpoint{b.Address(), conn.Options{Dial: b.Dial}}
}

func dial(t testing.TB, address string) *cluster.Map {
	t.Helper()
	return endpoint{address: address}.dial(t)
}

func (s endpoint) dial(t testing.TB) *cluster.Map {
	t.Helper()
	s.options.ClientID = t.Name()
	m := cluster.New([]string{s.address}, func(a string) cluster.Conn { return conn.New(a, s.options) })
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	return m
}

// testTimeout is generous for overloaded machines. Tests end as soon as their condition holds.
const testTimeout = time.Minute

func testContext(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	return ctx
}

// createUniqueTopic creates a topic with a unique name.
func createUniqueTopic(t testing.TB, m *cluster.Map, name string, partitions int32) string {
	t.Helper()
	topic := strings.ReplaceAll(t.Name(), "/", ".") + "." + name + "." + fmt.Sprint(time.Now().UnixNano())
	createTopic(t, m, topic, partitions)
	return topic
}

func createTopic(t testing.TB, m *cluster.Map, topic string, partitions int32) {
	t.Helper()
	ctx := testContext(t)
	for {
		err := admin.New(m).CreateTopics(ctx, admin.NewTopic{Name: topic, Partitions: partitions})
		if err == nil {
			break
		}
		if !errors.Is(err, wire.TopicAlreadyExists) { // With ZooKeeper, a deleted topic takes a moment to disappear.
			t.Fatal(err)
		}
		time.Sleep(shortInterval)
	}
	err := cluster.Retry(ctx, func() error { // Brokers learn of the topic a little later.
		_, err := m.Topic(ctx, topic)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func deleteTopic(t testing.TB, m *cluster.Map, topic string) {
	t.Helper()
	ctx, a := testContext(t), admin.New(m)
	if err := a.DeleteTopics(ctx, topic); err != nil {
		t.Fatal(err)
	}
	for _, err := a.Topics(ctx, topic); err == nil; _, err = a.Topics(ctx, topic) {
		time.Sleep(time.Millisecond)
	}
}

// produceValues appends a batch of records with these values.
func produceValues(t testing.TB, m *cluster.Map, topic string, partition int32, values ...string) {
	t.Helper()
	produceBatch(t, m, topic, partition, batchOf(t, record.None, values...), nil)
}

func batchOf(t testing.TB, codec record.Codec, values ...string) record.Batch {
	t.Helper()
	b := record.NewBuilder(record.BuilderOptions{Codec: codec})
	for _, v := range values {
		if err := b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Key: []byte("k"), Value: []byte(v)}); err != nil {
			t.Fatal(err)
		}
	}
	_, batch, err := b.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

func produceBatch(t testing.TB, m *cluster.Map, topic string, partition int32, batch record.Batch, txn *string) {
	t.Helper()
	ctx := testContext(t)
	err := cluster.Retry(ctx, func() error {
		m.Forget(topic)
		b, err := m.Leader(ctx, topic, partition)
		if err != nil {
			return err
		}
		known, err := m.Topic(ctx, topic)
		if err != nil {
			return err
		}
		q := wire.NewProduceRequest()
		q.Acks, q.TimeoutMs, q.TransactionalID = -1, 30_000, txn
		q.TopicData = []wire.ProduceRequestTopicProduceData{{
			Name: topic, TopicID: wire.UUID(known.ID),
			PartitionData: []wire.ProduceRequestPartitionProduceData{{Index: partition, Records: batch}},
		}}
		resp, err := cluster.Request[*wire.ProduceResponse](ctx, b, q)
		if err != nil {
			return err
		}
		p := resp.Responses[0].PartitionResponses[0]
		return cluster.ResponseError(p.ErrorCode, p.ErrorMessage)
	})
	if err != nil {
		t.Fatal(err)
	}
}

func numbers(from, to int) []string {
	var out []string
	for i := from; i < to; i++ {
		out = append(out, fmt.Sprint(i))
	}
	return out
}

// reader wraps a consumer, and checks that each partition arrives in order and without gaps.
type reader struct {
	testing.TB
	*consume.Consumer
	next map[model.Partition]model.Offset
}

func newReader(t testing.TB, m cluster.Cluster, o consume.Options) *reader {
	t.Helper()
	r := &reader{t, consume.New(m, o), map[model.Partition]model.Offset{}}
	t.Cleanup(r.close)
	return r
}

// close commits all returned records and closes the consumer.
func (r *reader) close() {
	r.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	if err := r.Commit(ctx); err != nil && !errors.Is(err, consume.ErrNoGroup) {
		r.Error(err)
	}
	if err := r.Close(ctx); err != nil {
		r.Error(err)
	}
}

// poll returns the values of the next records.
func (r *reader) poll() (values []string) {
	r.Helper()
	records, err := r.Poll(testContext(r.TB))
	if err != nil {
		r.Fatal(err)
	}
	for _, rec := range records {
		at := model.Partition{Topic: rec.Topic, Index: rec.Partition}
		if next, ok := r.next[at]; ok && rec.Offset != next {
			r.Fatalf("%s: got offset %d, want %d", at, rec.Offset, next)
		}
		r.next[at] = rec.Offset + 1
		values = append(values, string(rec.Value))
	}
	return values
}

// readN polls until it has n values.
func (r *reader) readN(n int) (values []string) {
	r.Helper()
	for len(values) < n {
		values = append(values, r.poll()...)
	}
	if len(values) > n {
		r.Fatalf("got %d records, want %d", len(values), n)
	}
	return values
}

// awaitPosition polls until the partition's position is known. No record may arrive meanwhile.
func (r *reader) awaitPosition(at model.Partition) {
	r.Helper()
	ctx := testContext(r.TB)
	for _, ok := r.Lag(at); !ok; _, ok = r.Lag(at) {
		short, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
		if _, err := r.Poll(short); !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			r.Fatalf("Poll: %v", err)
		}
		cancel()
	}
}
