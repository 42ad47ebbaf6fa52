package simulation

import (
	"cmp"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/wire"
)

// An invalid resource does not fail the others in the request, on any node. A node validates its own settings, and
// the controller validates topics.
func TestAlterConfigsResultsPerResource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := NewCluster(1, 3, clusterLog(t))
		if err = cmp.Or(err, c.AddWriter(1), c.Settle()); err != nil {
			t.Fatal(err)
		}
		w := c.writers[0]
		requested := []struct {
			kind             metadata.ResourceType
			name, key, value string
			want             wire.ErrorCode
		}{
			{metadata.ResourceTopic, w.topic, "retention.ms", "1000000", wire.None},
			{metadata.ResourceBroker, "", "node.id", "7", wire.InvalidRequest},
			{metadata.ResourceTopic, w.topic + "x", "retention.ms", "5", wire.UnknownTopicOrPartition},
			{metadata.ResourceBroker, "self", "log.cleaner.threads", "2", wire.None},
			{metadata.ResourceBroker, "99", "log.cleaner.threads", "2", wire.InvalidRequest},
			{metadata.ResourceBrokerLogger, "self", "nobody", "INFO", wire.InvalidConfig},
		}
		for _, n := range c.nodes {
			self := strconv.Itoa(int(n.current.broker.NodeID()))
			named := func(name string) string {
				if name == "self" {
					return self
				}
				return name
			}
			q, old := wire.NewIncrementalAlterConfigsRequest(), wire.NewAlterConfigsRequest()
			for _, a := range requested {
				x := wire.Extend(&q.Resources)
				x.ResourceType, x.ResourceName = int8(a.kind), named(a.name)
				k := wire.Extend(&x.Configs)
				k.Name, k.Value = a.key, &a.value
				if a.kind == metadata.ResourceBrokerLogger {
					continue // The legacy AlterConfigs API does not support these.
				}
				y := wire.Extend(&old.Resources)
				y.ResourceType, y.ResourceName = int8(a.kind), named(a.name)
				l := wire.Extend(&y.Configs)
				l.Name, l.Value = a.key, &a.value
			}
			resp, err := w.request(n.address(), q)
			if err != nil {
				t.Fatal(err)
			}
			for i, r := range resp.(*wire.IncrementalAlterConfigsResponse).Responses {
				if a := requested[i]; wire.ErrorCode(r.ErrorCode) != a.want || r.ResourceName != named(a.name) || (r.ErrorMessage == nil) != (a.want == wire.None) {
					t.Errorf("node %s, %s of %q: %v", self, a.key, r.ResourceName, wire.ErrorCode(r.ErrorCode))
				}
			}
			if resp, err = w.request(n.address(), old); err != nil {
				t.Fatal(err)
			}
			for i, r := range resp.(*wire.AlterConfigsResponse).Responses {
				if a := requested[i]; wire.ErrorCode(r.ErrorCode) != a.want {
					t.Errorf("node %s, all of %q: %v", self, r.ResourceName, wire.ErrorCode(r.ErrorCode))
				}
			}
		}
		if err := c.Stop(); err != nil {
			t.Error(err)
		}
	})
}
