package httpapi_test

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/placement/reassign"
	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/model"
)

func TestRepeatedDrainTakesTheLastLeaders(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "auto.leader.rebalance.enable=false", "cluster.balancer=off")
	c.createConsoleTopic("letters", 1, 3)
	a := c.kafka.Admin()
	leader := func() model.NodeID {
		topics, err := a.Topics(t.Context(), "letters")
		must(t, err)
		return topics[0].Partitions[0].Leader
	}

	// A drain that is ended early has changed the order of the replicas, but has not held the election.
	drained := leader()
	order := []model.NodeID{drained%3 + 1, (drained+1)%3 + 1, drained}
	must(t, a.Reassign(t.Context(), map[model.Partition][]model.NodeID{{Topic: "letters"}: order}))
	c.AwaitMetadata()

	_, err := reassign.Drain(t.Context(), a, drained, false, reassign.Options{})
	must(t, err)
	c.AwaitMetadata()
	if got := leader(); got != order[0] {
		t.Errorf("node %d leads, want node %d", got, order[0])
	}
}

func TestConsoleShowsTheThrottleOfADrain(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	n, incompressible := c.nodes[0], make([]byte, 500_000)
	rand.Read(incompressible)
	c.createConsoleTopic("letters", 3, 1)
	for partition := range int32(3) {
		for range 8 {
			c.produceToPartitions("letters", cluster.Record{Partition: partition, Value: incompressible})
		}
	}

	next := n.submit("", "/cluster/nodes/3/drain", "throttle", "1KiB", "confirm", "yes").expectDone(t)
	eventually.True(t, testTimeout, "the page shows the throttle", func() bool {
		return strings.Contains(n.page("", next).body, "A throttle limits each node to 1")
	})
	eventually.True(t, testTimeout, "the history has the throttle", func() bool {
		return strings.Contains(n.page("", "/cluster/history").body, "follower.replication.throttled.replicas")
	})
	n.page("", "/cluster/history").lacks(t, "cluster.throttle.undo")
}
