package httpapi_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/group"
	"github.com/barnabas-log/barnabas/internal/ops/reading/groups"
	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/sasl"
)

// In partition 0, the group is at offset 10 of 1,000, and the records before 900 are deleted. In partition 1, which has
// 100 records, its member hangs before the first commit.
func TestLagIsTheSameEverywhere(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, append(slices.Clone(secured), "group.initial.rebalance.delay.ms=0")...)
	ctx, a := t.Context(), c.kafka.Admin()
	trimmed, unread := model.Partition{Topic: "orders"}, model.Partition{Topic: "orders", Index: 1}
	c.createConsoleTopic("orders", 2, 3, slices.Concat(make([]cluster.Record, 1000), slices.Repeat([]cluster.Record{{Partition: 1}}, 100))...)
	c.createConsoleTopic("salaries", 1, 3)
	_, err := a.DeleteRecords(ctx, map[model.Partition]model.Offset{trimmed: 900})
	must(t, err)
	c.allow(admin.ACL{Resource: admin.ACLResourceGroup, Name: "*", Principal: "User:olga", Operation: admin.ACLOperationDescribe})
	c.allow(admin.ACL{Resource: admin.ACLResourceTopic, Name: "orders", Principal: "User:olga", Operation: admin.ACLOperationDescribe})
	olga, err := barnabas.Dial(ctx, c.nodes[0].Address(), barnabas.SASL(sasl.Plain("olga", "secret")))
	must(t, err)
	defer olga.Close()

	for name, protocol := range map[string]group.Protocol{"classic": group.Classic, "consumer": group.Consumer} {
		must(t, a.Commit(ctx, name, map[model.Partition]model.Offset{trimmed: 10}))
		member := c.kafka.Consumer(consume.Options{Group: name, Topics: []string{"orders", "salaries"}, Protocol: protocol, CommitEvery: -1})
		defer member.Close(ctx)
		eventually.True(t, testTimeout, "the partitions are assigned", func() bool {
			briefly, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
			defer cancel()
			_, _ = member.Poll(briefly) // The member joins when it polls. It commits nothing.
			g, err := a.Group(ctx, name)
			return err == nil && len(g.Members) == 1 && len(g.Members[0].Assigned) == 3
		})

		offsets, err := groups.Lag(ctx, a, name)
		must(t, err)
		want := []groups.Offset{
			{Topic: "orders", Offset: 10, End: 1000, Lag: 100, Missed: 890}, {Topic: "orders", Partition: 1, Offset: -1, End: 100, Lag: 100}, {Topic: "salaries", Offset: -1},
		}
		if !slices.Equal(offsets, want) {
			t.Errorf("%s: group lag: %+v", name, offsets)
		}
		if all, err := groups.LagOfAll(ctx, a, func(context.Context, *admin.Client, []groups.Offset) {}); !slices.Contains(all, groups.TopicLag{Group: name, Topic: "orders", Partitions: 2, Lag: 200, Missed: 890}) {
			t.Errorf("%s: group lag --all: %+v, %v", name, all, err)
		}
		if lag, err := a.Lag(ctx, name); err != nil || !maps.Equal(lag, map[model.Partition]int64{trimmed: 100, unread: 100, {Topic: "salaries"}: 0}) {
			t.Errorf("%s: admin.Lag: %v, %v", name, lag, err)
		}
		if offsets, err := groups.Lag(ctx, olga.Admin(), name); err != nil || offsets[0] != want[0] || slices.Contains(offsets, want[2]) {
			t.Errorf("%s: for a user who may describe one of the topics: %+v, %v", name, offsets, err)
		}
		n := c.nodes[0]
		n.page("admin", "/group?id="+name).expect(t, 200, "lag 200").expect(t, 200, `<td class="n">890</td>`)
		n.page("admin", "/group/lag?id="+name).expect(t, 200, `"lag":200`)
		n.page("admin", "/groups").expect(t, 200, `200 <span class="muted">and 890 missed`)
		at := fmt.Sprintf("GET /v3/clusters/%s/consumer-groups/%s", n.ClusterID(), name)
		n.do("admin", at+"/lag-summary", "").expect(t, 200, `"total_lag":200`)
		n.do("admin", at+"/lags/orders/partitions/0", "").expect(t, 200, `"lag":100,"missed":890`)
		eventually.True(t, testTimeout, "the metrics have the lag", func() bool { // A scrape omits a leader that responds late.
			metrics := ""
			for _, n := range c.nodes {
				metrics += n.do("", "GET /metrics", "").body + "\n"
			}
			labels := fmt.Sprintf(`{group=%q,topic="orders"} `, name)
			return strings.Contains(metrics, "group_lag_records"+labels+"200\n") && strings.Contains(metrics, "group_lag_missed_records"+labels+"890\n")
		})
	}
}
