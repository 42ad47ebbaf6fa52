package client_test

import (
	"testing"
	"testing/synctest"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
	"github.com/barnabas-log/barnabas/model"
)

func TestAdminStandardNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, b := t.Context(), testnode.StartPrivate(t)
		cl := dial(t, b.Address(), barnabas.Dialer(b.Dial))
		a, partition := cl.Admin(), model.Partition{Topic: "a"}
		must(t, cl.Produce(ctx, barnabas.Record{Topic: "a"}))
		if got, err := a.DescribeCluster(ctx); err != nil || len(got.Nodes) != 1 {
			t.Errorf("DescribeCluster: %+v, %v", got, err)
		}
		if got, err := a.StartOffsets(ctx, "a"); err != nil || got[partition] != 0 {
			t.Errorf("StartOffsets: %v, %v", got, err)
		}
		if got, err := a.EndOffsets(ctx, "a"); err != nil || got[partition] != 1 {
			t.Errorf("EndOffsets: %v, %v", got, err)
		}
		topic := admin.Resource{Kind: admin.TopicResource, Name: "a"}
		must(t, a.IncrementalAlterConfigs(ctx, map[admin.Resource][]admin.Change{topic: {{Name: "retention.ms", Op: admin.Set, Value: "5000"}}}))
		synctest.Wait()
		if got, err := a.DescribeConfigs(ctx, []admin.Resource{topic}, "retention.ms"); err != nil || len(got[topic]) != 1 || *got[topic][0].Value != "5000" {
			t.Errorf("DescribeConfigs: %+v, %v", got, err)
		}
	})
}
