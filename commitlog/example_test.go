package commitlog_test

import (
	"fmt"
	"log"
	"os"

	"github.com/barnabas-log/barnabas/commitlog"
)

func Example() {
	dir, err := os.MkdirTemp("", "events")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	events, err := commitlog.Open(dir, commitlog.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer events.Close()

	for _, value := range []string{"created", "paid", "entered by mistake"} {
		if _, err := events.Append(commitlog.Record{Value: []byte(value)}); err != nil {
			log.Fatal(err)
		}
	}
	if err := events.Truncate(2); err != nil {
		log.Fatal(err)
	}
	for r, err := range events.Records(events.Start()) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%d: %s\n", r.Offset, r.Value)
	}
	// Output:
	// 0: created
	// 1: paid
}
