//go:build integration

package filesystems

import (
	"bytes"
	"context"
	"crypto/rand"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

const (
	timeout = 2 * time.Minute
	// A small record goes through the journal, and a large one does not.
	smallRecord, largeRecord = 100, 300 << 10
	// manyPartitions is enough for the broker to prefer one syncfs.
	manyPartitions = 10
)

// topic remembers the acknowledged records of each partition.
type topic struct {
	t      *testing.T
	name   string
	addr   string
	values map[int32][][]byte
}

func (x *topic) connect(options ...kgo.Opt) (_ context.Context, _ *kgo.Client, done func()) {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(x.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(100*time.Millisecond))...)
	must(x.t, err)
	ctx, cancel := context.WithTimeout(x.t.Context(), timeout)
	return ctx, c, func() { cancel(); c.Close() }
}

func newTopic(t *testing.T, n *node.Node, name string, partitions int32, replicas int16) *topic {
	x := &topic{t, name, n.Addr, map[int32][][]byte{}}
	ctx, c, done := x.connect()
	defer done()
	_, err := kadm.NewClient(c).CreateTopic(ctx, partitions, replicas, nil, name)
	must(t, err)
	for p := range partitions {
		x.values[p] = nil
	}
	return x
}

// produce appends a batch of one random record of each size to every partition.
func (x *topic) produce(sizes ...int) {
	ctx, c, done := x.connect()
	defer done()
	for _, size := range sizes {
		var records []*kgo.Record
		for p := range x.values {
			value := make([]byte, size)
			rand.Read(value)
			records, x.values[p] = append(records, &kgo.Record{Topic: x.name, Partition: p, Value: value}), append(x.values[p], value)
		}
		must(x.t, c.ProduceSync(ctx, records...).FirstErr())
	}
}

// check consumes all partitions from an offset on, and compares the records.
func (x *topic) check(from int64) {
	x.t.Helper()
	ctx, c, done := x.connect(kgo.ConsumeTopics(x.name), kgo.ConsumeResetOffset(kgo.NewOffset().At(from)), kgo.FetchMaxWait(100*time.Millisecond))
	defer done()
	left := len(x.values) * (len(x.values[0]) - int(from))
	for left > 0 {
		for _, r := range c.PollFetches(ctx).Records() {
			if left--; !bytes.Equal(r.Value, x.values[r.Partition][r.Offset]) {
				x.t.Fatalf("offset %d of %s-%d has changed", r.Offset, x.name, r.Partition)
			}
		}
		if left > 0 && ctx.Err() != nil {
			x.t.Fatalf("%d records of %s are missing", left, x.name)
		}
	}
}

// exercise takes a single node through journaled and direct writes, cached and cold reads, a recovery and a clean restart.
func exercise(t *testing.T, n *node.Node) {
	n.Again()
	x := newTopic(t, n, "t", manyPartitions, 1)
	x.produce(smallRecord, largeRecord, largeRecord, smallRecord)
	x.check(0)
	n.Kill()
	n.Again()
	x.produce(smallRecord, largeRecord)
	n.Stop()
	evictSegments(t, n.Data)
	n.Again()
	x.check(0)
	if log := n.Log(); strings.Contains(log, "ERROR") {
		t.Errorf("the broker has logged an error:\n%s", log)
	}
}

func awaitLog(t *testing.T, n *node.Node, text string) {
	t.Helper()
	for deadline := time.Now().Add(timeout); !strings.Contains(n.Log(), text); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the node at %s has not logged %q", n.Addr, text)
		}
	}
}
