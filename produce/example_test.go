package produce_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/produce"
)

// This load generator produces as fast as the broker accepts records, and logs the throughput.
func Example_load() {
	ctx := context.Background()
	brokers := cluster.New([]string{"localhost:9092"}, func(address string) cluster.Conn { return conn.New(address, conn.Options{}) })
	defer brokers.Close()

	const n = 10_000
	p := produce.New(brokers, produce.Options{})
	stored, began := 0, time.Now()
	done := func(r produce.Result) {
		if r.Err != nil {
			log.Fatal(r.Err)
		}
		stored++
	}
	value := make([]byte, 1024)
	for range n {
		if err := p.Send(ctx, cluster.Record{Topic: "load", Value: value}, done); err != nil {
			log.Fatal(err)
		}
	}
	if err := p.Close(ctx); err != nil {
		log.Fatal(err)
	}
	log.Printf("%.0f records a second", n/time.Since(began).Seconds())
	fmt.Println(stored, "records are stored")
	// Prints: 10000 records are stored
}
