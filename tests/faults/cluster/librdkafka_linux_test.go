//go:build integration && cgo

package cluster

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"maps"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
)

// runLibrdkafkaClient runs an idempotent producer, a group consumer and a transactional copier with librdkafka.
// Package ledger defines their protocol.
func runLibrdkafkaClient(args []string) {
	bootstrap, topic := args[0], args[1]
	partitions, err := strconv.Atoi(args[2])
	must(err)
	common := kafka.ConfigMap{
		"bootstrap.servers": bootstrap, "reconnect.backoff.ms": 50, "reconnect.backoff.max.ms": 200, "retry.backoff.ms": 50,
		"socket.timeout.ms": 1500, "socket.connection.setup.timeout.ms": 1000, "topic.metadata.refresh.interval.ms": 500, "broker.address.ttl": 100, "log_level": 0,
		// librdkafka does not always notice that all brokers are down, and would dial their old addresses for five minutes.
		"metadata.recovery.rebootstrap.trigger.ms": 5000,
	}
	var written atomic.Int64
	written.Store(-1)
	var reading sync.WaitGroup
	next := make([]atomic.Int64, partitions)
	reading.Go(func() {
		supervise("reader", func(a *attempt) error { return readNumbers(a, common, topic, next, &written) })
	})
	reading.Go(func() {
		supervise("copier", func(a *attempt) error { return copyNumbers(a, common, topic, partitions, &written) })
	})
	n := writeNumbers(common, topic, partitions)
	report("written", n)
	written.Store(n)
	reading.Wait()
}

// attempt is one run of a supervised consumer.
type attempt struct {
	records   atomic.Int64
	abandoned atomic.Bool
}

// stallTimeout is how long a consumer may go without a record before it is replaced. Its max.poll.interval.ms
// removes a hung one from the group.
const stallTimeout = 20 * time.Second

// supervise repeats run until it succeeds. After broker failures, a librdkafka consumer occasionally hangs in
// Commit (confluent-kafka-python issue 1801) or never fetches, so a stalled one is replaced. A cluster that
// serves no new consumer either still fails the test, and the other clients are never replaced for stalling.
func supervise(name string, run func(*attempt) error) {
	for {
		a, done := new(attempt), make(chan error, 1)
		go func() { done <- run(a) }()
		err := a.wait(done)
		if err == nil {
			return
		}
		log.Printf("restarting the %s: %v", name, err)
		time.Sleep(50 * time.Millisecond)
	}
}

func (a *attempt) wait(done <-chan error) error {
	for {
		before := a.records.Load()
		select {
		case err := <-done:
			return err
		case <-time.After(stallTimeout):
		}
		if a.records.Load() == before {
			a.abandoned.Store(true)
			return fmt.Errorf("no record for %v", stallTimeout)
		}
	}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

var reportMu sync.Mutex

func report(what ...any) {
	reportMu.Lock()
	defer reportMu.Unlock()
	fmt.Println(what...)
}

func mergeConfig(layers ...kafka.ConfigMap) *kafka.ConfigMap {
	all := kafka.ConfigMap{}
	for _, m := range layers {
		maps.Copy(all, m)
	}
	return &all
}

// newConsumer returns a group consumer. Its timeouts are shorter than stallTimeout, so that a consumer that is hung or
// could not leave is out of the group before its replacement counts as stalled.
func newConsumer(common, own kafka.ConfigMap) *kafka.Consumer {
	in, err := kafka.NewConsumer(mergeConfig(common, kafka.ConfigMap{
		"auto.offset.reset": "earliest", "enable.auto.commit": false, "fetch.wait.max.ms": 200,
		"heartbeat.interval.ms": 500, "session.timeout.ms": 10_000, "max.poll.interval.ms": 18_000,
	}, own))
	must(err)
	return in
}

// writeNumbers produces until standard input ends, and returns the number of records per partition.
func writeNumbers(common kafka.ConfigMap, topic string, partitions int) (n int64) {
	out, err := kafka.NewProducer(mergeConfig(common, kafka.ConfigMap{
		"enable.idempotence": true, "linger.ms": 0, "message.timeout.ms": 0, "request.timeout.ms": 500,
		// If one request is rejected and the next succeeds, librdkafka bumps the epoch for all partitions, and resends
		// batches that other brokers may have accepted.
		"max.in.flight.requests.per.connection": 1,
	}))
	must(err)
	go func() {
		for e := range out.Events() {
			if m, ok := e.(*kafka.Message); ok {
				must(m.TopicPartition.Error)
				report("acked", m.TopicPartition.Partition, string(m.Value))
			} else if e, ok := e.(kafka.Error); ok && e.IsFatal() {
				must(e)
			}
		}
	}()
	for steps := bufio.NewScanner(os.Stdin); steps.Scan(); n++ {
		for p := range partitions {
			at := kafka.TopicPartition{Topic: &topic, Partition: int32(p)}
			for {
				err := out.Produce(&kafka.Message{TopicPartition: at, Value: strconv.AppendInt(nil, n, 10)}, nil)
				if e, ok := err.(kafka.Error); !ok || e.Code() != kafka.ErrQueueFull {
					must(err)
					break
				}
				time.Sleep(10 * time.Millisecond)
			}
		}
	}
	for out.Flush(1000) > 0 {
	}
	return n
}

// readNumbers reads until next, the position in each partition, has reached what was written.
func readNumbers(a *attempt, common kafka.ConfigMap, topic string, next []atomic.Int64, written *atomic.Int64) error {
	// A consumer with a rack may be redirected to the tail of a chain.
	in := newConsumer(common, kafka.ConfigMap{"group.id": topic, "client.rack": "reader"})
	must(in.Subscribe(topic, nil))
	hasAll := func() bool {
		end := written.Load()
		for p := range next {
			if end < 0 || next[p].Load() < end {
				return false
			}
		}
		return true
	}
	for committed := time.Now(); !hasAll() && !a.abandoned.Load(); {
		if m, ok := in.Poll(100).(*kafka.Message); ok && m.TopicPartition.Error == nil && !a.abandoned.Load() {
			a.records.Add(1)
			at := m.TopicPartition
			report("read", at.Partition, int64(at.Offset), string(m.Value))
			next[at.Partition].Store(int64(at.Offset) + 1)
		}
		if time.Since(committed) < 100*time.Millisecond {
			continue
		}
		committed = time.Now()
		all, err := in.Commit()
		for _, at := range all {
			if err == nil && at.Error == nil && at.Offset >= 0 && !a.abandoned.Load() {
				report("committed", at.Partition, int64(at.Offset))
			}
		}
	}
	return in.Close()
}

// copyNumbers copies until its group has committed everything that was written, or until a transaction fails. The
// next attempt then resumes after the last committed transaction.
func copyNumbers(a *attempt, common kafka.ConfigMap, topic string, partitions int, written *atomic.Int64) (failed error) {
	in := newConsumer(common, kafka.ConfigMap{"group.id": topic + "-copiers", "statistics.interval.ms": 10_000})
	defer in.Close()
	out, err := kafka.NewProducer(mergeConfig(common, kafka.ConfigMap{
		"transactional.id": topic + "-copier", "transaction.timeout.ms": 20_000, "linger.ms": 0, "request.timeout.ms": 500, "go.delivery.reports": false,
	}))
	must(err)
	defer func() {
		if !errors.Is(failed, errStuck) { // Close would hang.
			out.Close()
		}
	}()
	go func() {
		for range out.Events() { // The commit reports a transaction's errors.
		}
	}()
	must(in.Subscribe(topic, nil))
	if err := out.InitTransactions(context.Background()); err != nil {
		return err
	}
	to := topic + "-copy"
	for !a.abandoned.Load() {
		event := in.Poll(100)
		if stats, ok := event.(*kafka.Stats); ok && written.Load() >= 0 {
			logCopierState(stats)
		}
		m, ok := event.(*kafka.Message)
		if !ok {
			if all, err := isCopied(in, topic, partitions, written.Load()); err != nil || all {
				return err
			}
			continue
		}
		a.records.Add(1)
		if err := out.BeginTransaction(); err != nil {
			return err
		}
		next := map[int32]kafka.TopicPartition{}
		for began := time.Now(); ok; m, ok = in.Poll(10).(*kafka.Message) {
			at := m.TopicPartition
			if at.Error != nil {
				return at.Error
			}
			if err := out.Produce(&kafka.Message{TopicPartition: kafka.TopicPartition{Topic: &to, Partition: at.Partition}, Value: m.Value}, nil); err != nil {
				return err
			}
			at.Offset++
			next[at.Partition] = at
			if time.Since(began) > 50*time.Millisecond {
				break
			}
		}
		groupMetadata, err := in.GetConsumerGroupMetadata()
		if err == nil {
			err = sendOffsets(out, slices.Collect(maps.Values(next)), groupMetadata)
		}
		if err == nil {
			err = out.CommitTransaction(context.Background())
		}
		if err != nil {
			return err
		}
		time.Sleep(200 * time.Millisecond) // This still leaves many transactions.
	}
	return nil
}

// logCopierState logs the state of a copier that should have finished: its assignment, fetch state, position and
// committed offsets.
func logCopierState(stats *kafka.Stats) {
	var s struct {
		Group  map[string]any `json:"cgrp"`
		Topics map[string]struct {
			Partitions map[string]struct {
				Broker    int    `json:"broker"`
				State     string `json:"fetch_state"`
				Next      int64  `json:"next_offset"`
				Committed int64  `json:"committed_offset"`
				Stable    int64  `json:"ls_offset"`
			}
		}
	}
	must(json.Unmarshal([]byte(stats.String()), &s))
	log.Printf("the copier has not ended: %+v", s)
}

var errStuck = errors.New("the producer waits for a coordinator that is gone")

// sendOffsets adds offsets to the transaction. If the group coordinator dies first, librdkafka may wait forever
// regardless of the timeout (librdkafka issues 5511 and 5456). Such a producer is abandoned, and the next one fences
// it.
func sendOffsets(out *kafka.Producer, offsets []kafka.TopicPartition, groupMetadata *kafka.ConsumerGroupMetadata) error {
	done := make(chan error, 1)
	go func() { done <- out.SendOffsetsToTransaction(context.Background(), offsets, groupMetadata) }()
	select {
	case err := <-done:
		return err
	case <-time.After(15 * time.Second):
		return errStuck
	}
}

// isCopied reports whether the consumer's group has committed the offset written in every partition.
func isCopied(in *kafka.Consumer, topic string, partitions int, written int64) (bool, error) {
	if written < 0 {
		return false, nil
	}
	var all []kafka.TopicPartition
	for p := range partitions {
		all = append(all, kafka.TopicPartition{Topic: &topic, Partition: int32(p)})
	}
	all, err := in.Committed(all, 5000)
	if e, ok := errors.AsType[kafka.Error](err); ok && e.IsTimeout() {
		return false, nil // The request waits behind a JoinGroup, and a new member would only prolong the rebalance.
	}
	return err == nil && !slices.ContainsFunc(all, func(at kafka.TopicPartition) bool { return int64(at.Offset) < written }), err
}
