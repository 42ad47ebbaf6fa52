package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// failoverPartitions makes each of three nodes the leader of a thousand partitions.
	failoverPartitions = 3000
	// failoverRound is the interval at which each partition gets a record: 10,000 records per second in total.
	failoverRound = 300 * time.Millisecond
	// failoverRuns kill the node at different points between two rounds of log directory maintenance.
	failoverRuns = 5
)

// compareFailovers repeatedly kills a node of a new cluster, and prints how long it takes until all partitions are
// writable.
func compareFailovers() error {
	for _, durability := range []string{"os", "fsync"} {
		for _, victim := range []int{2, 0} { // The first node is the controller.
			name := fmt.Sprintf("durability=%s, controller=%t", durability, victim == 0)
			if !strings.Contains(name, *only) {
				continue
			}
			var writable, p50, p99 []time.Duration
			for run := range failoverRuns {
				d, err := runFailover(durability, victim, 3*time.Second+time.Duration(run)*time.Second)
				if err != nil {
					return err
				}
				slices.Sort(d.before)
				writable = append(writable, slices.Max(d.writable).Round(time.Millisecond))
				p50, p99 = append(p50, d.before[len(d.before)/2].Round(time.Millisecond)), append(p99, d.before[len(d.before)*99/100].Round(time.Millisecond))
			}
			fmt.Printf("%s: writable after %v; before that p50 %v, p99 %v\n", name, writable, p50, p99)
		}
	}
	return nil
}

// failover is what a producer observed while a node was killed.
type failover struct {
	mu       sync.Mutex
	killedAt time.Time
	before   []time.Duration // Produce latencies before the kill.
	writable []time.Duration // Per partition, the time from the kill until a record sent after it was acknowledged.
	stored   []int64
	err      error
}

func runFailover(durability string, victim int, after time.Duration) (*failover, error) {
	c, err := startBarnabasCluster(*program, clusterSize, benchSettings)
	defer c.close()
	if err != nil {
		return nil, err
	}
	if err := barnabas("topic", "create", "wide", "-b", c.addr(), "-p", strconv.Itoa(failoverPartitions), "-c", "durability="+durability); err != nil {
		return nil, err
	}
	syscall.Sync()
	time.Sleep(settleTime)
	const again = 20 * time.Millisecond
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Seeds()...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(again), kgo.RetryBackoffFn(func(int) time.Duration { return again }), kgo.MaxBufferedRecords(1<<20))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	d := &failover{writable: make([]time.Duration, failoverPartitions), stored: make([]int64, failoverPartitions)}
	for began := time.Now(); time.Since(began) < after+3*time.Second; time.Sleep(failoverRound - time.Since(began)%failoverRound) {
		if d.killedAt.IsZero() && time.Since(began) >= after { // Kill right before a round, so that the measurement does not include waiting for the next one.
			d.mu.Lock()
			d.killedAt = time.Now()
			c.Node(victim + 1).Signal(os.Kill)
			d.mu.Unlock()
		}
		d.round(ctx, client)
	}
	if err := errors.Join(client.Flush(ctx), d.err); err != nil {
		return nil, err
	}
	return d, d.check(ctx, client)
}

// round sends a record to each partition.
func (d *failover) round(ctx context.Context, client *kgo.Client) {
	sent := time.Now()
	for p := range int32(failoverPartitions) {
		client.Produce(ctx, &kgo.Record{Topic: "wide", Partition: p, Value: []byte("letter")}, func(_ *kgo.Record, err error) {
			d.mu.Lock()
			defer d.mu.Unlock()
			switch d.stored[p]++; {
			case err != nil:
				d.err = err
			case d.killedAt.IsZero():
				d.before = append(d.before, time.Since(sent))
			case !sent.Before(d.killedAt) && d.writable[p] == 0:
				d.writable[p] = time.Since(d.killedAt)
			}
		})
	}
}

// check verifies that no record was lost or duplicated.
func (d *failover) check(ctx context.Context, client *kgo.Client) error {
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, "wide")
	for p := 0; p < failoverPartitions && err == nil; p++ {
		if end, _ := ends.Lookup("wide", int32(p)); end.Offset != d.stored[p] {
			err = fmt.Errorf("partition %d has %d records, and %d were acknowledged: %v", p, end.Offset, d.stored[p], end.Err)
		}
	}
	return err
}
