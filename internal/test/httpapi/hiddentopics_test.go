package httpapi_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/health"
	"github.com/barnabas-log/barnabas/internal/ops/placement/reassign"
	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

// An operator who may describe only some topics learns how many replicas and offline partitions the others have,
// but not their names, and cannot remove their node.
func TestClusterCommandsCountTopicsThatTheUserMayNotDescribe(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, secured...)
	ctx := t.Context()
	must(t, c.kafka.Admin().CreateTopics(ctx,
		admin.NewTopic{Name: "letters", Placed: [][]model.NodeID{{3}}}, admin.NewTopic{Name: "salaries", Placed: [][]model.NodeID{{3}, {3}}}))
	c.allow(admin.ACL{Resource: admin.ACLResourceCluster, Name: "kafka-cluster", Principal: "User:olga", Operation: admin.ACLOperationAll})
	c.allow(admin.ACL{Resource: admin.ACLResourceTopic, Name: "letters", Principal: "User:olga", Operation: admin.ACLOperationDescribe})
	client, err := barnabas.Dial(ctx, c.nodes[0].Address(), barnabas.SASL(sasl.Plain("olga", "secret")))
	must(t, err)
	defer client.Close()
	olga := client.Admin()
	const hidden = "node 3 has 2 replicas of topics that you may not describe"
	expect := func(what string, got any, want string) {
		t.Helper()
		if text := fmt.Sprint(got); !strings.Contains(text, want) || strings.Contains(text, "salaries") {
			t.Errorf("%s: %s\nwant %q, and no name of a hidden topic", what, text, want)
		}
	}

	expect("the console's drain plan", c.nodes[0].page("olga", "/cluster/nodes/3/drain").body, hidden)
	report, err := reassign.Drain(ctx, olga, 3, false, reassign.Options{})
	must(t, err)
	if expect("drain", report.Incomplete(""), hidden); report.Partitions != 3 || report.Moved != 1 {
		t.Errorf("drain: %+v", report)
	}

	h, err := health.Examine(ctx, olga.Cluster(), time.Now())
	must(t, err)
	_, err = h.Without([]model.NodeID{3})
	expect("health --without", err, hidden)
	expect("status", []any{h.DescribeSurvival(), h.Warnings, h.Balancer}, "This leaves out the topics that you may not describe.")
	c.nodes[0].page("admin", "").expect(t, 200, "Does not survive the loss of").expect(t, 200, "2 partitions would be offline")

	c.nodes[2].Stop()
	eventually.True(t, testTimeout, "the health report has the offline partitions", func() bool {
		h, err := health.Examine(ctx, olga.Cluster(), time.Now())
		return err == nil && h.Leaderless == 2 && h.Node(3).Fenced && h.Node(3).Copies == 2
	})
	expect("the console's overview", c.nodes[0].page("olga", "").body, "2 partitions are offline.")
	_, err = reassign.PlanRemoval(ctx, olga, 3, true)
	expect("remove --force", err, hidden)

	q := wire.NewUnregisterBrokerRequest()
	q.BrokerID, q.IfReplicasBelow = 3, 2
	r, err := cluster.Request[*wire.UnregisterBrokerResponse](ctx, olga.Cluster(), q)
	must(t, err)
	if err = cluster.ResponseError(r.ErrorCode, r.ErrorMessage); !errors.Is(err, wire.PolicyViolation) {
		t.Errorf("UnregisterBroker: %v", err)
	}
	expect("UnregisterBroker", err, "replicas of 2 partitions")

	// A program that builds the request without its constructor gets Kafka's behavior.
	r, err = cluster.Request[*wire.UnregisterBrokerResponse](ctx, olga.Cluster(), &wire.UnregisterBrokerRequest{BrokerID: 3})
	must(t, err)
	must(t, cluster.ResponseError(r.ErrorCode, r.ErrorMessage))
}
