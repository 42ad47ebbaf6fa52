package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// catchUpBytes is the amount of data that a new replica must fetch.
	catchUpBytes = 6e9
	// producerRate is the rate of the concurrent producer, in records per second.
	producerRate = 2000
)

// catchUp measures how adding a replica to a large topic affects the latency of a producer to another replicated
// topic, with and without a replication throttle. It uses durability=os, because the nodes share one disk whose
// fsyncs would dominate the result.
func (c cluster) catchUp(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.addr()))
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if err := barnabas("topic", "create", "beside", "-b", c.addr(), "--replicas", strconv.Itoa(clusterSize), "-p", "1", "-c", "min.insync.replicas=2", "-c", "durability=os"); err != nil {
		return err
	}
	if _, err := c.latency(); err != nil { // Warm-up.
		return err
	}
	for _, throttle := range []int{0, 50e6} {
		idle, during, took, err := c.measureCatchUp(ctx, admin, throttle)
		if err != nil {
			return err
		}
		label := "without a throttle"
		if throttle > 0 {
			label = fmt.Sprintf("throttled to %d MB/s", throttle/1e6)
		}
		fmt.Printf("  %-9s %s: p99 %.2f ms, idle %.2f (%.1f ×)", c.name(), label, during, idle, during/idle)
		if took > 0 {
			fmt.Printf("  caught up at %.0f MB/s", catchUpBytes**scale/1e6/took.Seconds())
		}
		fmt.Println()
	}
	return barnabas("topic", "delete", "beside", "-b", c.addr(), "--yes")
}

// measureCatchUp returns the median p99 latency in milliseconds before and during the reassignment, and the duration
// of the reassignment. With a throttle it does not wait for completion, and the duration is 0.
func (c cluster) measureCatchUp(ctx context.Context, admin *kadm.Client, throttle int) (idle, during float64, took time.Duration, err error) {
	err = barnabas("topic", "create", "old", "-b", c.addr(), "--replicas", "1", "-p", "4", "-c", "durability=os")
	if err == nil {
		_, err = bench("produce", "-b", c.addr(), "--topic", "old", "--connections", "2", "--bytes", scaledBytes(catchUpBytes))
	}
	if err != nil {
		return 0, 0, 0, err
	}
	syscall.Sync() // Otherwise writeback would distort the idle measurement.
	time.Sleep(settleTime)
	if idle, err = c.latencies(nil); err != nil {
		return 0, 0, 0, err
	}
	if throttle > 0 {
		if err := setThrottle(ctx, admin, throttle); err != nil {
			return 0, 0, 0, err
		}
	}
	moves, moved, err := addReplicaPlan(ctx, admin)
	if err != nil {
		return 0, 0, 0, err
	}
	began := time.Now()
	resp, err := admin.AlterPartitionAssignments(ctx, moves)
	if err = cmp.Or(err, resp.Error()); err != nil {
		return 0, 0, 0, err
	}
	copying := func() (bool, error) {
		under, err := admin.ListPartitionReassignments(ctx, moved)
		if len(under) == 0 && took == 0 {
			took = time.Since(began)
		}
		return len(under) > 0, err
	}
	if during, err = c.latencies(copying); err != nil {
		return 0, 0, 0, err
	}
	for throttle == 0 && took == 0 {
		if _, err := copying(); err != nil {
			return 0, 0, 0, err
		}
		time.Sleep(100 * time.Millisecond)
	}
	return idle, during, took, barnabas("topic", "delete", "old", "-b", c.addr(), "--yes")
}

// addReplicaPlan returns a reassignment that adds one replica to each partition.
func addReplicaPlan(ctx context.Context, admin *kadm.Client) (moves kadm.AlterPartitionAssignmentsReq, moved kadm.TopicsSet, err error) {
	topics, err := admin.ListTopics(ctx, "old")
	if err != nil {
		return nil, nil, err
	}
	for _, p := range topics["old"].Partitions {
		moves.Assign("old", p.Partition, []int32{p.Leader, p.Leader%clusterSize + 1})
		moved.Add("old", p.Partition)
	}
	return moves, moved, nil
}

// setThrottle sets the leader and follower replication throttle on every node.
func setThrottle(ctx context.Context, admin *kadm.Client, rate int) error {
	text, all := strconv.Itoa(rate), "*"
	_, err := admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{
		{Name: "leader.replication.throttled.rate", Value: &text}, {Name: "follower.replication.throttled.rate", Value: &text},
	}, 1, 2, 3)
	if err != nil {
		return err
	}
	_, err = admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{
		{Name: "leader.replication.throttled.replicas", Value: &all}, {Name: "follower.replication.throttled.replicas", Value: &all},
	}, "old")
	return err
}

// latencies returns the median p99 of several windows. It stops at the first window after which still returns false,
// and discards that window.
func (c cluster) latencies(still func() (bool, error)) (float64, error) {
	var all []float64
	for range windows {
		p99, err := c.latency()
		if err != nil {
			return 0, err
		}
		if still != nil {
			if ok, err := still(); err != nil {
				return 0, err
			} else if !ok {
				break
			}
		}
		all = append(all, p99)
	}
	if len(all) == 0 {
		return 0, errors.New("the replica caught up too soon to measure anything: use a larger -scale")
	}
	slices.Sort(all)
	return all[len(all)/2], nil
}

func (c cluster) latency() (float64, error) {
	rows, err := bench("latency", "-b", c.addr(), "--topic", "beside", "--rate", strconv.Itoa(producerRate), "--seconds", strconv.Itoa(windowSeconds))
	if err != nil || len(rows) != 1 {
		return 0, fmt.Errorf("%d rows: %w", len(rows), err)
	}
	return rows[0].QuantileMs["p99"], nil
}
