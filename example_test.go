package barnabas_test

import (
	"context"
	"fmt"

	"github.com/barnabas-log/barnabas"
)

func Example() {
	ctx := context.Background()
	cl, err := barnabas.Dial(ctx, "localhost:9092")
	if err != nil {
		panic(err)
	}
	defer cl.Close()
	if err := cl.Produce(ctx, barnabas.Record{Topic: "letters", Key: []byte("Olga"), Value: []byte("Where is the castle?")}); err != nil {
		panic(err)
	}
	for rec, err := range cl.Consume(ctx, "letters", barnabas.Group("castle")) {
		if err != nil {
			panic(err)
		}
		fmt.Printf("%s: %s\n", rec.Key, rec.Value)
		break
	}
	// Prints: Olga: Where is the castle?
}
