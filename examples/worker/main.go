// Worker takes jobs from the topic "orders" as a member of a share group, until Ctrl-C. Start as many as you like: unlike
// the members of a consumer group, they can share one partition.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/consume"
)

func main() {
	brokers := flag.String("brokers", "127.0.0.1:9092", "bootstrap servers")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()

	client, err := barnabas.Dial(ctx, *brokers)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	// Without this setting, a new share group skips the records that are already in the topic.
	err = client.Admin().IncrementalAlterConfigs(ctx, map[admin.Resource][]admin.Change{
		{Kind: admin.GroupResource, Name: "packers"}: {{Name: "share.auto.offset.reset", Value: "earliest"}},
	})
	if err != nil {
		log.Fatal(err)
	}

	worker := client.ShareConsumer(consume.ShareOptions{Group: "packers", Topics: []string{"orders"}})

	// A job is accepted when its handler returns nil. After Ctrl-C, running jobs finish and the others are released.
	options := consume.HandleOptions{Workers: 20, DeadLetter: client.DeadLetterTopic("orders-failed")}
	err = worker.Handle(ctx, options, func(_ context.Context, job consume.Delivery) error {
		_, err := fmt.Printf("attempt %d: %s\n", job.Count, job.Value)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
}
