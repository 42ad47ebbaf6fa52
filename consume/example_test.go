package consume_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
)

// A group member consumes a topic and commits each record after processing it.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	brokers := cluster.New([]string{"localhost:9092"}, func(address string) cluster.Conn { return conn.New(address, conn.Options{}) })
	defer brokers.Close()
	p := produce.New(brokers, produce.Options{})
	if err := p.Produce(ctx, cluster.Record{Topic: "letters", Value: []byte("Dear Nicholas")}, cluster.Record{Topic: "letters", Value: []byte("Dear Anna")}); err != nil {
		log.Fatal(err)
	}
	defer p.Close(ctx)

	c := consume.New(brokers, consume.Options{Group: "castle", Topics: []string{"letters"}, CommitEvery: -1})
	defer c.Close(ctx)
	left := 2
	for record, err := range c.Records(ctx) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s\n", record.Value)
		if err := c.CommitRecords(ctx, record); err != nil {
			log.Fatal(err)
		}
		if left--; left == 0 {
			break
		}
	}
	at := model.Partition{Topic: "letters"}
	committed, err := c.Committed(ctx, at)
	fmt.Println(committed[at].Offset, err)
	// Prints:
	// Dear Nicholas
	// Dear Anna
	// 2 <nil>
}
