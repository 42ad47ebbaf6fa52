package admin_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/wire"
)

// A call on several topics succeeds where it can. The error names each topic that failed.
func Example() {
	ctx := context.Background()
	brokers := cluster.New([]string{"localhost:9092"}, func(address string) cluster.Conn { return conn.New(address, conn.Options{}) })
	defer brokers.Close()

	a := admin.New(brokers)
	err := a.CreateTopics(ctx, admin.NewTopic{Name: "letters", Partitions: 3}, admin.NewTopic{Name: "no/name"})
	var failed admin.Errors
	if errors.As(err, &failed) {
		fmt.Println(failed[0].Of, errors.Is(failed[0], wire.InvalidTopicException))
	}
	topics, err := a.Topics(ctx)
	if err != nil {
		panic(err)
	}
	for _, t := range topics {
		fmt.Println(t.Name, len(t.Partitions))
	}
	// Prints:
	// topic no/name true
	// letters 3
}
