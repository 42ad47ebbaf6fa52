//go:build integration

package moves

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestDefaultsWhileANodeStops(t *testing.T) {
	t.Parallel()
	nodes := node.StartCluster(t, 3)
	nodes[0].CLI().AwaitHealthy(time.Minute)
	admin := kadm.NewClient(newClient(t, nodes[0]))
	_, err := admin.CreateTopic(t.Context(), 100, -1, nil, "wide") // Handing it over makes the shutdown last longer.
	must(t, err)
	stopping, stopped := context.WithCancel(t.Context())
	defer stopped()
	defer func() { <-stopping.Done() }()
	for n := 0; stopping.Err() == nil; n++ {
		created, err := admin.CreateTopic(t.Context(), 1, -1, nil, fmt.Sprint("topic-", n))
		if n == 0 {
			go func() {
				nodes[2].Stop()
				stopped()
			}()
		}
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) { // The client repeats a request that the stopping node has dropped.
			t.Fatalf("%v: %s", err, created.ErrMessage)
		}
	}
	checkThreeReplicas(t, admin)
}

func TestDefaultsWhileTheClusterForms(t *testing.T) {
	t.Parallel()
	c := node.NewCluster(t)
	c.Bootstrap(3)
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	for i := range 3 {
		seed := newClient(t, c.Add(i+1)).SeedBrokers()[0]
		clients.Go(func() { // This is how a producer waits for its topic, but without a backoff.
			q := kmsg.NewPtrMetadataRequest()
			q.AllowAutoTopicCreation, q.Topics = true, []kmsg.MetadataRequestTopic{{Topic: new(fmt.Sprint("topic-", i))}}
			for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
				if r, err := q.RequestWith(ctx, seed); err == nil && r.Topics[0].ErrorCode == 0 {
					if replicas := r.Topics[0].Partitions[0].Replicas; len(replicas) != 3 {
						t.Errorf("topic-%d has the replicas %v", i, replicas)
					}
					return
				}
			}
		})
	}
	c.Launch()
	clients.Wait()
	must(t, ctx.Err())
}

func checkThreeReplicas(t *testing.T, admin *kadm.Client) {
	topics, err := admin.ListTopics(t.Context())
	must(t, err)
	for _, topic := range topics.Sorted() {
		if replicas := topic.Partitions[0].Replicas; len(replicas) != 3 {
			t.Fatalf("%s of %d topics has the replicas %v", topic.Topic, len(topics), replicas)
		}
	}
}
