// Consumer prints the topic "orders" as a member of a consumer group, until Ctrl-C. Start several to share the
// partitions. After a restart it continues at the group's committed offsets.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"

	"github.com/barnabas-log/barnabas"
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

	// A record is marked for commit when the next iteration starts. The loop ends with ctx, commits and leaves the group.
	for r, err := range client.Consume(ctx, "orders", barnabas.Group("shipping")) {
		if err == nil {
			fmt.Printf("partition %d, offset %d: %s\n", r.Partition, r.Offset, r.Value)
		} else if ctx.Err() == nil {
			log.Print(err)
		}
	}
}
