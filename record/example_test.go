package record_test

import (
	"fmt"

	"github.com/barnabas-log/barnabas/record"
)

// This example builds a batch, as for a request or a file, and reads it back.
func Example() {
	b := record.NewBuilder(record.BuilderOptions{Codec: record.Zstd})
	for _, name := range []string{"Olga", "Nicholas"} {
		if err := b.Add(record.Record{Timestamp: 1_700_000_000_000, Key: []byte(name), Value: []byte("Where is the castle?")}); err != nil {
			panic(err)
		}
	}
	bytes, _, err := b.Build(nil)
	if err != nil {
		panic(err)
	}

	batch, _, err := record.Next(bytes)
	if err != nil {
		panic(err)
	}
	fmt.Println(batch.Count(), "records,", batch.Codec())
	for r, err := range batch.Records(0) {
		if err != nil {
			panic(err)
		}
		fmt.Printf("%s: %s\n", r.Key, r.Value)
	}
	// Output:
	// 2 records, zstd
	// Olga: Where is the castle?
	// Nicholas: Where is the castle?
}
