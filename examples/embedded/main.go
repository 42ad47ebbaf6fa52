// Embedded runs a broker inside the program, without opening a port. With -dir, its records survive a restart.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/broker"
)

func main() {
	dir := flag.String("dir", "", "data directory (default: in memory)")
	flag.Parse()
	if err := run(context.Background(), *dir); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, dir string) (err error) {
	// To serve other programs too, replace Private with Listen: "127.0.0.1:9092".
	b, err := broker.Start(ctx, broker.Options{Dir: dir, Private: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.Close()) }()

	client, err := barnabas.Dial(ctx, b.Address(), barnabas.Dialer(b.Dial))
	if err != nil {
		return err
	}
	defer client.Close()
	results, err := client.ProduceSync(ctx, barnabas.Record{Topic: "events", Value: []byte("program started")})
	if err != nil {
		return err
	}
	for r, err := range client.Consume(ctx, "events") {
		if err != nil {
			return err
		}
		fmt.Printf("%d: %s\n", r.Offset, r.Value)
		if r.Offset == results[0].Offset {
			break
		}
	}
	return nil
}
