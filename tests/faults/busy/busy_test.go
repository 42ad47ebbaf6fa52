//go:build integration

package busy

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestMain(m *testing.M) { node.Main(m) }

// requestTimeout bounds one request. It takes seconds on a busy machine, and forever on a deadlocked broker.
const requestTimeout = time.Minute

// Four producers write to 3,000 partitions, whose recovery points the broker checkpoints every five seconds, while
// topics are created and deleted.
func TestProduceToManyPartitionsDuringTopicChurn(t *testing.T) {
	t.Parallel()
	const partitions, producers = 3000, 4
	n := node.Start(t)
	createTopic(t, n, "many", partitions)
	value := make([]byte, 1<<10)
	l := newLoad(t, n, 7*time.Second)
	written := l.startClients(producers, func(ctx context.Context, c *kgo.Client, client, _ int) error {
		var records []*kgo.Record
		for p := client; p < partitions; p += producers {
			records = append(records, &kgo.Record{Topic: "many", Partition: int32(p), Value: value})
		}
		return c.ProduceSync(ctx, records...).FirstErr()
	})
	created := l.startClients(4, createAndDelete)
	l.running.Wait()
	t.Logf("all partitions written %d times, %d topics created and deleted", written.Load()/producers, created.Load())
}

// Each client writes to its own partition and deletes those records, while topics are created and deleted.
func TestDeleteRecordsDuringTopicChurn(t *testing.T) {
	t.Parallel()
	const clients = 64
	n := node.Start(t)
	createTopic(t, n, "trimmed", clients)
	l := newLoad(t, n, 7*time.Second)
	trimmed := l.startClients(clients, func(ctx context.Context, c *kgo.Client, client, _ int) error {
		r, err := c.ProduceSync(ctx, &kgo.Record{Topic: "trimmed", Partition: int32(client), Value: []byte("short-lived")}).First()
		if err != nil {
			return err
		}
		var upTo kadm.Offsets
		upTo.AddOffset(r.Topic, r.Partition, r.Offset+1, -1)
		deleted, err := kadm.NewClient(c).DeleteRecords(ctx, upTo)
		if err != nil {
			return err
		}
		return deleted.Error()
	})
	created := l.startClients(1, createAndDelete)
	l.running.Wait()
	t.Logf("trimmed %d times, %d topics created and deleted", trimmed.Load(), created.Load())
}

// load is a set of client loops that run until a deadline.
type load struct {
	t        *testing.T
	n        *node.Node
	deadline context.Context
	running  sync.WaitGroup
}

func newLoad(t *testing.T, n *node.Node, duration time.Duration) *load {
	if os.Getenv("BARNABAS_SLOW") != "" {
		duration *= 20
	}
	over, cancel := context.WithTimeout(t.Context(), duration)
	t.Cleanup(cancel)
	return &load{t: t, n: n, deadline: over}
}

// startClients starts clients that repeat an operation, and returns a counter of completed operations. The first
// failure stops all clients.
func (l *load) startClients(clients int, do func(ctx context.Context, c *kgo.Client, client, round int) error) *atomic.Int64 {
	done := new(atomic.Int64)
	for client := range clients {
		l.running.Go(func() {
			c, err := connect(l.n)
			if err != nil {
				l.t.Error(err)
				return
			}
			defer c.Close()
			for round := 0; l.deadline.Err() == nil && !l.t.Failed(); round++ {
				ctx, cancel := context.WithTimeout(l.t.Context(), requestTimeout)
				err := do(ctx, c, client, round)
				cancel()
				if err != nil {
					l.t.Errorf("client %d, round %d: %v", client, round, err)
					return
				}
				done.Add(1)
			}
		})
	}
	return done
}

func connect(n *node.Node) (*kgo.Client, error) {
	return kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RequestTimeoutOverhead(requestTimeout),
		kgo.DisableIdempotentWrite()) // Idempotent producers keep retrying even after the context ends.
}

func createTopic(t *testing.T, n *node.Node, name string, partitions int32) {
	t.Helper()
	c, err := connect(n)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), requestTimeout)
	defer cancel()
	admin := kadm.NewClient(c)
	admin.SetTimeoutMillis(int32(requestTimeout.Milliseconds()))
	if _, err := admin.CreateTopic(ctx, partitions, 1, nil, name); err != nil {
		t.Fatal(err)
	}
}

// createAndDelete validates the creation of a large topic, and creates and deletes a small one.
func createAndDelete(ctx context.Context, c *kgo.Client, client, round int) error {
	admin, name := kadm.NewClient(c), fmt.Sprintf("passing-%d-%d", client, round)
	admin.SetTimeoutMillis(int32(requestTimeout.Milliseconds()))
	if _, err := admin.ValidateCreateTopics(ctx, 2000, 1, nil, name); err != nil {
		return err
	}
	if _, err := admin.CreateTopic(ctx, 8, 1, nil, name); err != nil {
		return err
	}
	deleted, err := admin.DeleteTopics(ctx, name)
	if err != nil {
		return err
	}
	return deleted.Error()
}
