//go:build integration && cgo

package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log"
	"time"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/produce"
)

// runOnDefaults runs a client of TestClientsLeaveADegradedNode until it is killed. The topic is named after the library.
// As in an application, an offset commit may fail and a transaction may be aborted, but any other error is fatal.
func runOnDefaults(bootstrap, topic string) {
	log.SetPrefix(topic + ": ")
	start := map[string]func(ctx context.Context, bootstrap, topic string){"franz-go": startFranz, librdkafka: startLibrdkafka, "barnabas": startOwnClient}
	start[topic](context.Background(), bootstrap, topic)
	select {}
}

const stepInterval = 100 * time.Millisecond

// repeat prints the role after each step that succeeds.
func repeat(role string, step func() error) {
	for ; ; time.Sleep(stepInterval) {
		if err := step(); err != nil {
			log.Printf("%s: %v", role, err)
		} else {
			report(role)
		}
	}
}

func startFranz(ctx context.Context, bootstrap, topic string) {
	client := func(options ...kgo.Opt) *kgo.Client {
		c, err := kgo.NewClient(append(options, kgo.SeedBrokers(bootstrap))...)
		must(err)
		return c
	}
	out, in, txn := client(), client(kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic)), client(kgo.TransactionalID(topic))
	go repeat("producer", func() error {
		must(out.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr())
		return nil
	})
	go repeat("group", func() error { return cmp.Or(in.PollFetches(ctx).Err(), in.CommitUncommittedOffsets(ctx)) })
	go repeat("transaction", func() error {
		must(txn.BeginTransaction())
		err := txn.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr()
		if err == nil {
			err = txn.EndTransaction(ctx, kgo.TryCommit)
		}
		if err != nil {
			must(txn.EndTransaction(ctx, kgo.TryAbort))
		}
		return err
	})
}

func startOwnClient(ctx context.Context, bootstrap, topic string) {
	client := func() *barnabas.Client {
		c, err := barnabas.Dial(ctx, bootstrap)
		must(err)
		return c
	}
	out, in := client(), client().Consumer(consume.Options{Group: topic, Topics: []string{topic}})
	txn := client().Producer(produce.Options{TransactionalID: topic})
	go repeat("producer", func() error {
		must(out.Produce(ctx, barnabas.Record{Topic: topic}))
		return nil
	})
	go repeat("group", func() error {
		_, err := in.Poll(ctx)
		return cmp.Or(err, in.Commit(ctx))
	})
	go repeat("transaction", func() error {
		must(txn.Begin(ctx))
		err := cmp.Or(txn.Produce(ctx, barnabas.Record{Topic: topic}), txn.Commit(ctx))
		if err != nil {
			if err := txn.Abort(ctx); !errors.Is(err, produce.ErrCommitted) {
				must(err)
			}
		}
		return err
	})
}

func startLibrdkafka(ctx context.Context, bootstrap, topic string) {
	common := kafka.ConfigMap{"bootstrap.servers": bootstrap, "log_level": 0}
	send := func(p *kafka.Producer) error {
		delivered := make(chan kafka.Event, 1)
		if err := p.Produce(&kafka.Message{TopicPartition: kafka.TopicPartition{Topic: &topic}}, delivered); err != nil {
			return err
		}
		return (<-delivered).(*kafka.Message).TopicPartition.Error
	}
	out, err := kafka.NewProducer(&common)
	must(err)
	go repeat("producer", func() error {
		must(send(out))
		return nil
	})
	go supervise("group", func(a *attempt) error { return commitUntilAbandoned(a, common, topic) })
	txn, err := kafka.NewProducer(mergeConfig(common, kafka.ConfigMap{"transactional.id": topic}))
	must(err)
	must(txn.InitTransactions(ctx))
	go repeat("transaction", func() error {
		must(txn.BeginTransaction())
		err := cmp.Or(send(txn), txn.CommitTransaction(ctx))
		if err != nil {
			must(txn.AbortTransaction(ctx))
		}
		return err
	})
}

// commitUntilAbandoned consumes in a new group, because a member that hangs keeps its partitions for five minutes.
func commitUntilAbandoned(a *attempt, common kafka.ConfigMap, topic string) error {
	in, err := kafka.NewConsumer(mergeConfig(common, kafka.ConfigMap{"group.id": rand.Text()}))
	must(err)
	must(in.Subscribe(topic, nil))
	for ; !a.abandoned.Load(); time.Sleep(stepInterval) {
		for in.Poll(0) != nil {
		}
		if at, err := in.Commit(); err == nil && len(at) > 0 && at[0].Error == nil { // It fails without new records.
			a.records.Add(1)
			report("group")
		}
	}
	return in.Close()
}
