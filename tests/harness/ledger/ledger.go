// Package ledger produces and consumes numbered records while faults are injected into brokers. Every acknowledged
// record must be present exactly once and in order. The clients run at their full pace around faults, and slowly while the
// test waits.
//
// The package must not depend on which faults are injected.
package ledger

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// Partitions is the partition count of a ledger.
	Partitions = 6
	topic      = "ledger"
	// stepTimeout is the timeout for any step on a busy machine. It is not a performance target.
	stepTimeout = 2 * time.Minute
	// pollInterval is the time between questions to the brokers.
	pollInterval = 50 * time.Millisecond
	// backlog bounds the records buffered for slow or failed brokers, so that later records do not queue behind
	// thousands.
	backlog = 100 * Partitions
)

// Ledger is a topic with a consumer and a producer that retries forever.
type Ledger struct {
	t                 *testing.T
	seeds             []string
	clientOptions     []kgo.Opt
	sent              atomic.Int64             // Records sent to each partition. Their values count from 0.
	acked             [Partitions]atomic.Int64 // How many of them are acknowledged.
	read              [Partitions]atomic.Int64
	tempo             tempo
	stop              context.CancelFunc
	running           sync.WaitGroup
	replicationFactor int16
	topics            []string
	external          []*externalClient
	finish            []func(total [Partitions]int64) // Final steps of other clients, given each partition's record count.
	adminClient       *kgo.Client
	admin             *kadm.Client
}

// Open creates the topic with the given replication factor and starts producing and consuming.
func Open(t *testing.T, replicationFactor int16, seeds ...string) *Ledger {
	t.Helper()
	return OpenWith(t, replicationFactor, nil, seeds...)
}

// OpenWith is Open with further options for the Go clients, such as a TLS dialer or a SASL mechanism.
func OpenWith(t *testing.T, replicationFactor int16, clientOptions []kgo.Opt, seeds ...string) *Ledger {
	t.Helper()
	l := &Ledger{t: t, seeds: seeds, clientOptions: clientOptions, replicationFactor: replicationFactor}
	l.adminClient = l.client()
	l.admin = kadm.NewClient(l.adminClient)
	l.create(topic)
	ctx, stop := context.WithCancel(t.Context())
	t.Cleanup(stop)
	l.stop = stop
	producer := l.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.StopProducerOnDataLossDetected(), kgo.ProducerLinger(0),
		kgo.MaxBufferedRecords(backlog))
	l.running.Go(func() { l.write(ctx, producer) })
	l.running.Go(func() { l.watch(ctx, topic, &l.read) })
	return l
}

// watch reads a topic while it is written.
func (l *Ledger) watch(ctx context.Context, of string, read *[Partitions]atomic.Int64) {
	c := l.reader(of)
	for at := new([Partitions]int64); ctx.Err() == nil; {
		l.poll(ctx, c, at)
		for p := range at {
			read[p].Store(at[p])
		}
	}
}

// write sends the next number to each partition in turn until it is stopped, and then waits for in-flight records.
func (l *Ledger) write(ctx context.Context, c *kgo.Client) {
	acknowledged := func(r *kgo.Record, err error) {
		if errors.Is(err, kgo.ErrClientClosed) {
			return // The test has already ended.
		}
		if err != nil {
			l.t.Errorf("partition %d: %s failed permanently: %v", r.Partition, r.Value, err)
			return
		}
		if n := l.acked[r.Partition].Add(1) - 1; string(r.Value) != strconv.FormatInt(n, 10) {
			l.t.Errorf("partition %d: %s was acknowledged instead of %d", r.Partition, r.Value, n)
		}
	}
	for n := 0; ctx.Err() == nil; n++ {
		for p := range int32(Partitions) {
			c.Produce(context.Background(), &kgo.Record{Topic: topic, Partition: p, Value: strconv.AppendInt(nil, int64(n), 10)}, acknowledged)
		}
		l.sent.Store(int64(n + 1))
		l.tempo.pause(producerPace)
	}
	last, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	if err := c.Flush(last); err != nil {
		l.t.Errorf("some records are never acknowledged: %v", err)
	}
}

// GoesOn waits until every partition has accepted a record sent after the call and delivered it to the consumer.
func (l *Ledger) GoesOn(when string) {
	l.t.Helper()
	want := l.sent.Load() + 2 // One record may be in flight.
	l.tempo.hurry(burst)
	for end := time.Now().Add(stepTimeout); ; time.Sleep(producerPace.hurried) {
		waits := ""
		for p := range l.acked {
			if a, r := l.acked[p].Load(), l.read[p].Load(); a < want || r < want {
				waits += fmt.Sprintf(" %d (%d of %d written, %d read)", p, a, want, r)
			}
		}
		switch {
		case waits == "":
			l.ExpectFault()
			return
		case l.t.Failed():
			l.t.FailNow()
		case time.Now().After(end):
			l.t.Fatalf("%s: partitions are stalled:%s", when, waits)
		}
	}
}

// Close stops producing, waits for the copiers and external clients to finish, and then rereads everything.
func (l *Ledger) Close() {
	l.t.Helper()
	l.stop()
	l.running.Wait()
	var total [Partitions]int64
	for p := range total {
		total[p] = l.acked[p].Load()
	}
	for _, f := range l.finish {
		f(total)
	}
	l.audit(topic, total)
}
