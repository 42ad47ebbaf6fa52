// Cluster starts three nodes in one process, stops the leader of a partition, and shows that no record is lost.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/broker"
	"github.com/barnabas-log/barnabas/cluster"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	// The first node forms the cluster, and the others join it.
	nodes := map[string]*broker.Broker{}
	var addresses []string
	for range 3 {
		node, err := broker.Start(ctx, broker.Options{Join: addresses})
		if err != nil {
			return err
		}
		defer node.Close()
		nodes[node.Address()], addresses = node, append(addresses, node.Address())
	}
	client, err := barnabas.Dial(ctx, addresses[0])
	if err != nil {
		return err
	}
	defer client.Close()
	if err := awaitVoters(ctx, client, 3); err != nil {
		return err
	}
	fmt.Println("3 nodes are up")

	topic := admin.NewTopic{Name: "orders", Partitions: 1, Replicas: 3, Config: map[string]string{"min.insync.replicas": "2"}}
	if err := client.Admin().CreateTopics(ctx, topic); err != nil {
		return err
	}
	if err := client.Produce(ctx, barnabas.Record{Topic: "orders", Value: []byte("before the failover")}); err != nil {
		return err
	}
	leader, err := leaderAddress(ctx, client.Cluster(), "orders")
	if err != nil {
		return err
	}
	if err := nodes[leader].Close(); err != nil {
		return err
	}
	fmt.Println("stopped the leader")
	if err := client.Produce(ctx, barnabas.Record{Topic: "orders", Value: []byte("after the failover")}); err != nil {
		return err
	}

	for r, err := range client.Consume(ctx, "orders") {
		if err != nil {
			return err
		}
		fmt.Printf("%d: %s\n", r.Offset, r.Value)
		if r.Offset == 1 {
			break
		}
	}
	return nil
}

// awaitVoters waits until the metadata quorum has n voters. Only then does it survive the loss of a node.
func awaitVoters(ctx context.Context, client *barnabas.Client, n int) error {
	for {
		quorum, err := client.Admin().Quorum(ctx)
		if err != nil || len(quorum.Voters) == n {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// leaderAddress returns the address of the broker that leads a topic's first partition.
func leaderAddress(ctx context.Context, metadata *cluster.Map, name string) (string, error) {
	topic, err := metadata.Topic(ctx, name)
	if err != nil {
		return "", err
	}
	nodes, err := metadata.Nodes(ctx)
	if err != nil {
		return "", err
	}
	for _, node := range nodes {
		if node.ID == topic.Partitions[0].Leader {
			return node.Address, nil
		}
	}
	return "", fmt.Errorf("%s has no leader", name)
}
