//go:build integration

package passing

import (
	"context"
	"maps"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// The node that stops last returns last, so the others must have all that it has acknowledged.
func TestStoppingAllNodesLosesNoRecord(t *testing.T) {
	t.Parallel()
	c := node.NewCluster(t, "cluster.balancer=off", "min.insync.replicas=2")
	c.Bootstrap(3)
	for id := 1; id <= 3; id++ {
		c.Add(id)
	}
	c.Launch()
	c.AwaitHealthy(stepTimeout)
	c.Run("topic create orders --partitions 6")
	countValues(t, c, "orders") // It waits until every partition has its leader.

	ctx, cancel := context.WithCancel(t.Context())
	var writing, stopping sync.WaitGroup
	var acknowledged sync.Map
	for partition := range 6 {
		producer := newClient(t, c, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		context.AfterFunc(ctx, producer.Close)
		writing.Go(func() {
			for n := partition; ctx.Err() == nil; n += 6 {
				r := &kgo.Record{Topic: "orders", Partition: int32(partition), Value: []byte(strconv.Itoa(n))}
				if producer.ProduceSync(ctx, r).FirstErr() == nil {
					acknowledged.Store(strconv.Itoa(n), true)
				}
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	time.Sleep(2 * time.Second)
	stopped := make(chan int, 3)
	for _, id := range c.IDs() {
		stopping.Go(func() {
			c.Stop(id)
			stopped <- id
		})
	}
	stopping.Wait()
	cancel()
	writing.Wait()

	c.Launch(<-stopped, <-stopped)
	time.Sleep(2 * time.Second)
	c.Launch()
	c.AwaitHealthy(stepTimeout)
	lost := maps.Collect(acknowledged.Range)
	total := len(lost)
	for value := range countValues(t, c, "orders") {
		delete(lost, value)
	}
	if total == 0 || len(lost) > 0 {
		t.Errorf("%d of %d acknowledged records are lost", len(lost), total)
	}
}
