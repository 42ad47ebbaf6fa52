package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// endToEndRate is the records per second of measureEndToEnd.
const endToEndRate = 10_000

// compareEndToEnd measures the latency of three replicas with franz-go. On a small machine, the Java client uses more CPU
// time than the brokers once a topic has thousands of partitions.
func compareEndToEnd(partitions int) error {
	for _, s := range systems() {
		if err := s.measureEndToEnd(partitions); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

func (s system) measureEndToEnd(partitions int) error {
	c, err := s.start()
	defer c.close()
	if err != nil {
		return err
	}
	for i, durability := range durabilities {
		topic := fmt.Sprint("end-to-end-", i)
		if err := barnabas("topic", "create", topic, "-b", c.addr(), "--replicas", strconv.Itoa(clusterSize), "-p", strconv.Itoa(partitions),
			"-c", "min.insync.replicas=2", "-c", s.configs[i]); err != nil {
			return err
		}
		client, err := endToEndClient(c.addr(), topic)
		if err != nil {
			return err
		}
		run := func() (workloadResult, error) {
			return c.runEndToEnd(client, endToEndLoad{rate: endToEndRate, seconds: *seconds})
		}
		r, err := run() // Warm-up.
		if err == nil {
			r, err = c.processes().medianRun(run)
		}
		if client.Close(); err != nil {
			return err
		}
		fmt.Printf("%s, %s, %s, %d/s: %s\n", s.name, durability, partitionsLabel(partitions), endToEndRate, r)
	}
	return nil
}

func endToEndClient(addr, topic string) (*kgo.Client, error) {
	return kgo.NewClient(kgo.SeedBrokers(addr), kgo.DefaultProduceTopic(topic), kgo.ConsumeTopics(topic),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
}

type endToEndLoad struct {
	rate    int // Records per second.
	seconds float64
	keyed   bool // Each record has its own key, so that all partitions are written at once.
	// until, if not nil, ends the load early when it is closed.
	until <-chan struct{}
}

// runEndToEnd produces records of 1 KiB and consumes them. Each carries the time at which it was due, so a stall counts for
// every record that it delays.
func (c cluster) runEndToEnd(client *kgo.Client, l endToEndLoad) (r workloadResult, err error) {
	before, err := c.processes().cpu()
	if err != nil {
		return r, err
	}
	ctx, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	var total atomic.Int64
	total.Store(int64(l.seconds * float64(l.rate)))
	began := time.Now()
	go func() {
		for i := int64(0); i < total.Load(); i++ {
			select {
			case <-l.until:
				total.Store(i + 1)
			default:
			}
			due := time.Duration(i) * time.Second / time.Duration(l.rate)
			time.Sleep(due - time.Since(began))
			value := make([]byte, 1024)
			binary.BigEndian.PutUint64(value, uint64(due))
			record := &kgo.Record{Value: value}
			if l.keyed {
				record.Key = fmt.Append(nil, i)
			}
			client.Produce(ctx, record, func(_ *kgo.Record, err error) {
				if err != nil {
					fail(err)
				}
			})
		}
	}()
	var ms []float64
	for int64(len(ms)) < total.Load() {
		fetches := client.PollFetches(ctx)
		if err := cmp.Or(context.Cause(ctx), fetches.Err()); err != nil {
			return r, err
		}
		now := time.Since(began)
		fetches.EachRecord(func(x *kgo.Record) {
			ms = append(ms, (now-time.Duration(binary.BigEndian.Uint64(x.Value))).Seconds()*1000)
		})
	}
	records := len(ms)
	r.Records, r.Rate = float64(records), float64(records)/time.Since(began).Seconds()
	slices.Sort(ms)
	r.P50, r.P99 = ms[records/2], ms[records*99/100]
	after, err := c.processes().cpu()
	r.derive(after-before, l.rate)
	return r, err
}
