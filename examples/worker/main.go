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
	defer worker.Close(ctx)

	// A job is accepted when the next iteration starts, unless it was released or rejected.
	for job, err := range worker.Records(ctx) {
		if err == nil && len(job.Value) == 0 {
			err = worker.Acknowledge(ctx, consume.Reject, job)
		} else if err == nil {
			fmt.Printf("attempt %d: %s\n", job.Count, job.Value)
		}
		if err != nil && ctx.Err() == nil {
			log.Print(err)
		}
	}
}
