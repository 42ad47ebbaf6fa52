//go:build integration && unix

package descriptors

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

const (
	descriptors = 400
	testTimeout = 5 * time.Minute
	// partitions is the size of a new topic. segments is spread over the few partitions of another topic.
	partitions, segments = 1000, 800
	segmentBytes         = 16_000
)

func TestMain(m *testing.M) { node.Main(m) }

// All partitions accept records as soon as their creation is acknowledged, and a log of many small segments can be
// written and read from the start. No record needs a retry.
func TestMorePartitionsThanFileDescriptors(t *testing.T) {
	// The broker inherits the limit. This process does not need more either.
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: descriptors, Max: descriptors}); err != nil {
		t.Fatal(err)
	}
	n := node.Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	c, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordRetries(0),
		kgo.ConsumeTopics("small"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.ProducerLinger(0))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	admin := kadm.NewClient(c)
	size := fmt.Sprint(segmentBytes)
	if _, err := admin.CreateTopic(ctx, 4, 1, map[string]*string{"internal.segment.bytes": &size}, "small"); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.CreateTopic(ctx, partitions, 1, nil, "many"); err != nil {
		t.Fatal(err)
	}
	var records []*kgo.Record
	for i := range int32(partitions) {
		records = append(records, &kgo.Record{Topic: "many", Partition: i, Value: []byte("a")})
	}
	if err := c.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatalf("a new partition: %v", err)
	}
	for i := range int32(segments) { // Each record fills a segment.
		r := &kgo.Record{Topic: "small", Partition: i % 4, Value: make([]byte, segmentBytes*2/3)}
		if err := c.ProduceSync(ctx, r).FirstErr(); err != nil {
			t.Fatalf("segment %d: %v", i, err)
		}
	}
	for got := 0; got < segments; {
		f := c.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatalf("after %d of %d records: %v", got, segments, err)
		}
		got += f.NumRecords()
	}
}
