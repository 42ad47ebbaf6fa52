// Producer writes to the topic "orders": first one record synchronously, then a thousand asynchronously.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/record"
)

func main() {
	brokers := flag.String("brokers", "127.0.0.1:9092", "bootstrap servers")
	flag.Parse()
	if err := run(context.Background(), *brokers); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, brokers string) error {
	client, err := barnabas.Dial(ctx, brokers)
	if err != nil {
		return err
	}
	defer client.Close()

	// ProduceSync returns when all in-sync replicas have the record.
	results, err := client.ProduceSync(ctx, order(0))
	if err != nil {
		return err
	}
	fmt.Printf("stored order 0 in partition %d at offset %d\n", results[0].Partition, results[0].Offset)

	// Send returns at once, so the producer can batch and compress the records.
	producer := client.Producer(produce.Options{Codec: record.Zstd})
	stored := 0
	done := func(r produce.Result) { // Callbacks run one at a time.
		if r.Err != nil {
			log.Print(r.Err)
			return
		}
		stored++
	}
	for i := 1; i <= 1000; i++ {
		if err := producer.Send(ctx, order(i), done); err != nil {
			return err
		}
	}
	if err := producer.Close(ctx); err != nil { // Close waits for all callbacks.
		return err
	}
	fmt.Printf("stored %d more orders\n", stored)
	return nil
}

// order returns a record. Records with the same key go to the same partition, and keep their order.
func order(n int) barnabas.Record {
	return barnabas.Record{Topic: "orders", Key: fmt.Appendf(nil, "customer-%d", n%10), Value: fmt.Appendf(nil, "order %d", n)}
}
