// Exactlyonce writes one invoice for each record of the topic "orders", until Ctrl-C. Even if it is killed,
// read_committed consumers of "invoices" see no invoice twice and miss none.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/produce"
)

func main() {
	brokers := flag.String("brokers", "127.0.0.1:9092", "bootstrap servers")
	id := flag.String("id", "billing-1", "transactional id, different for each running instance")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, *brokers, *id); ctx.Err() == nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, brokers, id string) error {
	client, err := barnabas.Dial(ctx, brokers)
	if err != nil {
		return err
	}
	defer client.Close()
	session, err := client.TransactSession(consume.Options{Group: "billing", Topics: []string{"orders"}}, produce.Options{TransactionalID: id})
	if err != nil {
		return err
	}
	defer session.Close(ctx)

	for total := 0; ; {
		var invoices []barnabas.Record
		err := session.Transact(ctx, func(orders []barnabas.Record) ([]barnabas.Record, error) {
			invoices = nil // The function runs again if a rebalance aborts the transaction.
			for _, order := range orders {
				invoices = append(invoices, barnabas.Record{Topic: "invoices", Key: order.Key, Value: fmt.Appendf(nil, "invoice for %s", order.Value)})
			}
			return invoices, nil
		})
		if err != nil {
			return err
		}
		total += len(invoices)
		fmt.Printf("committed %d invoices so far\n", total)
	}
}
