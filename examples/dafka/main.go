// Dafka runs a brokerless mesh in one process: a tower for discovery, a store, a producer and a consumer. The
// consumer starts after the producer has left, and gets the records from the store.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/barnabas-log/barnabas/dafka"
	"github.com/barnabas-log/barnabas/dafka/store"
	"github.com/barnabas-log/barnabas/dafka/tower"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "dafka")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	const anyLocalPort = "tcp://127.0.0.1:*"
	config := dafka.DefaultConfig()
	config.Tower.Sub, config.Tower.Pub, config.Beacon.Bind = anyLocalPort, anyLocalPort, anyLocalPort
	config.Beacon.Address = "127.0.0.1"
	config.Store.DB, config.Consumer.Reset = dir, dafka.Earliest

	t, err := tower.New(config, nil)
	if err != nil {
		return err
	}
	defer t.Close(ctx)
	config.Beacon.Sub, config.Beacon.Pub = []string{t.Sub()}, []string{t.Pub()}
	s, err := store.New(config, store.Options{})
	if err != nil {
		return err
	}
	defer s.Close(ctx)

	if err := publish(ctx, config, "hello", "world"); err != nil {
		return err
	}
	return printRecords(ctx, config, 2)
}

func publish(ctx context.Context, config *dafka.Config, values ...string) error {
	producer, err := dafka.NewProducer("greetings", dafka.ProducerOptions{Config: config})
	if err != nil {
		return err
	}
	for _, value := range values {
		if _, err := producer.Publish(ctx, []byte(value)); err != nil {
			return errors.Join(err, producer.Close(ctx))
		}
	}
	return producer.Close(ctx) // Close waits until a store has acknowledged every record.
}

func printRecords(ctx context.Context, config *dafka.Config, n int) error {
	consumer, err := dafka.NewConsumer(dafka.ConsumerOptions{Config: config})
	if err != nil {
		return err
	}
	defer consumer.Close(ctx)
	if err := consumer.Subscribe("greetings"); err != nil {
		return err
	}
	for range n {
		r, err := consumer.Next(ctx)
		if err != nil {
			return err
		}
		fmt.Printf("%d: %s\n", r.Sequence, r.Content)
	}
	return nil
}
