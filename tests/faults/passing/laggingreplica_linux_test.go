//go:build integration

package passing

import (
	"context"
	"maps"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// The preferred replica's process is stopped, and its session outlasts the test, so it stays in the ISR.
func TestElectionOfALaggingReplicaIsPostponed(t *testing.T) {
	t.Parallel()
	c := node.NewCluster(t, "node.health.enable=false", "broker.session.timeout.ms=600000", "replica.lag.time.max.ms=600000",
		"auto.leader.rebalance.enable=false", "cluster.balancer=off")
	c.Join(1)
	follower := c.Join(2, "process.roles=broker")
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	client, err := barnabas.Dial(ctx, c.Node(1).Addr)
	must(t, err)
	defer client.Close()
	must(t, client.Admin().CreateTopics(ctx, admin.NewTopic{Name: "orders", Placed: [][]model.NodeID{{1, 2}}}))
	must(t, client.Admin().Reassign(ctx, map[model.Partition][]model.NodeID{{Topic: "orders"}: {2, 1}}))
	producer := newClient(t, c, kgo.DefaultProduceTopic("orders"), kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()), kgo.RecordRetries(1))
	sent := map[string]int{}
	produce := func() {
		for range 5 {
			value := strconv.Itoa(len(sent))
			must(t, producer.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
			sent[value] = 1
		}
	}
	produce()
	follower.Pause()
	produce()
	_, err = producer.Broker(1).Request(ctx, &kmsg.ElectLeadersRequest{TimeoutMillis: 3000})
	must(t, err)
	produce()
	must(t, syscall.Kill(follower.PID(), syscall.SIGCONT))
	for ; ; time.Sleep(100 * time.Millisecond) {
		topics, err := client.Admin().Topics(ctx, "orders")
		if must(t, err); topics[0].Partitions[0].Leader == 2 {
			break
		}
	}
	if stored := countValues(t, c, "orders"); !maps.Equal(stored, sent) {
		t.Errorf("%d records were sent, and these are stored: %v", len(sent), stored)
	}
}
