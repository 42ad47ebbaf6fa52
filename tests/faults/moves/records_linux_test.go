//go:build integration

package moves

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// topic remembers what the cluster has acknowledged.
type topic struct {
	*brokers
	name  string
	acked map[string]string // The latest value of each key.
}

// create creates a topic with flags of "barnabas topic create".
func (c *brokers) create(name, flags string) *topic {
	c.t.Helper()
	c.Run("topic create " + name + " " + flags)
	return &topic{c, name, map[string]string{}}
}

// write gives the keys in [from, to) a value with acks=all. It spreads them over the partitions, in small batches.
func (x *topic) write(from, to int, value string) {
	x.t.Helper()
	must(x.t, x.tryWrite(from, to, value, waitTimeout))
}

func (x *topic) tryWrite(from, to int, value string, timeout time.Duration) error {
	// Compaction would keep an idempotent producer's last batch, and so the start of its leader epoch.
	client, partitions := x.client(kgo.DisableIdempotentWrite(), kgo.ProducerBatchMaxBytes(64<<10)), len(x.partitions(x.name))
	defer client.Close()
	defer time.AfterFunc(timeout, client.Close).Stop() // A context does not cancel a batch that was sent.
	var records []*kgo.Record
	for key := from; key < to; key++ {
		records = append(records, &kgo.Record{Topic: x.name, Partition: int32(key % partitions), Key: fmt.Append(nil, key), Value: []byte(value)})
	}
	results := client.ProduceSync(x.t.Context(), records...)
	for _, r := range results {
		if r.Err == nil {
			x.acked[string(r.Record.Key)] = value
		}
	}
	return results.FirstErr()
}

// read returns all records. It appends one to each partition, which marks the end and shows that the partition is writable.
func (x *topic) read() (records []*kgo.Record) {
	x.t.Helper()
	const firstEndKey = 1 << 30
	partitions, end := len(x.partitions(x.name)), fmt.Sprint("end at ", time.Now())
	x.write(firstEndKey, firstEndKey+partitions, end)
	ctx, cancel := context.WithTimeout(x.t.Context(), waitTimeout)
	defer cancel()
	client := x.client(kgo.ConsumeTopics(x.name), kgo.FetchMaxWait(100*time.Millisecond))
	defer client.Close()
	for ended := map[int32]bool{}; len(ended) < partitions; {
		fetches := client.PollFetches(ctx)
		must(x.t, ctx.Err())
		for r := range fetches.RecordsAll() {
			if records = append(records, r); string(r.Value) == end {
				ended[r.Partition] = true
			}
		}
	}
	return records
}

// checkComplete fails unless a consumer gets the latest acknowledged value of each key.
func (x *topic) checkComplete() {
	x.t.Helper()
	got, lost := map[string]string{}, 0
	for _, r := range x.read() {
		got[string(r.Key)] = string(r.Value)
	}
	for key, value := range x.acked {
		if got[key] != value {
			lost++
		}
	}
	if lost > 0 {
		x.t.Fatalf("%s has lost %d of %d acknowledged values", x.name, lost, len(x.acked))
	}
}

func kibibyte() string { return strings.Repeat("x", 1<<10) }
