package cluster_test

import (
	"context"
	"fmt"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/wire"
)

// This example sends a request that no other package wraps to a partition's leader.
func Example() {
	ctx := context.Background()
	brokers := cluster.New([]string{"localhost:9092"}, func(address string) cluster.Conn { return conn.New(address, conn.Options{}) })
	defer brokers.Close()

	var leader cluster.Broker
	err := cluster.Retry(ctx, func() error { // The topic is created on first use.
		if _, err := brokers.CreateTopic(ctx, "letters"); err != nil {
			return err
		}
		var err error
		leader, err = brokers.Leader(ctx, "letters", 0)
		return err
	})
	if err != nil {
		panic(err)
	}
	req := wire.NewOffsetForLeaderEpochRequest()
	t := wire.Extend(&req.Topics)
	t.Topic = "letters"
	wire.Extend(&t.Partitions).LeaderEpoch = 0
	resp, err := cluster.Request[*wire.OffsetForLeaderEpochResponse](ctx, leader, req)
	if err != nil {
		panic(err)
	}
	fmt.Println("leader epoch 0 ends at offset", resp.Topics[0].Partitions[0].EndOffset)
	// Prints: leader epoch 0 ends at offset 0
}
