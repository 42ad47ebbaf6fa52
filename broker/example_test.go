package broker_test

import (
	"context"
	"fmt"
	"log"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/broker"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/wire"
)

// Start an in-memory broker and send it a request.
func ExampleStart() {
	ctx := context.Background()
	b, err := broker.Start(ctx, broker.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer b.Close()

	c := conn.New(b.Address(), conn.Options{})
	defer c.Close()
	resp, err := c.Do(ctx, wire.NewDescribeClusterRequest())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(len(resp.(*wire.DescribeClusterResponse).Brokers), "broker")
	// Output: 1 broker
}

// Produce and consume without a socket.
func ExampleBroker_Dial() {
	ctx := context.Background()
	b, err := broker.Start(ctx, broker.Options{Private: true}) // Set Dir to store the records on disk.
	if err != nil {
		log.Fatal(err)
	}
	defer b.Close()
	cl, err := barnabas.Dial(ctx, b.Address(), barnabas.Dialer(b.Dial))
	if err != nil {
		log.Fatal(err)
	}
	defer cl.Close()
	if err := cl.Produce(ctx, barnabas.Record{Topic: "letters", Value: []byte("Dear K.")}); err != nil {
		log.Fatal(err)
	}
	for rec, err := range cl.Consume(ctx, "letters") {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s\n", rec.Value)
		break
	}
	// Output: Dear K.
}
