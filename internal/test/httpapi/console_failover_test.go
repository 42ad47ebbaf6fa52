package httpapi_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/model"
)

func TestConsoleDoesNotClearAGroupThatHasANewCoordinator(t *testing.T) {
	t.Parallel()
	const none = `<span class="muted">none</span>`
	c := startCluster(t, 3)
	c.createConsoleTopic("orders", 1, 3, cluster.Record{Value: []byte("a")}, cluster.Record{Value: []byte("b")})
	must(t, c.kafka.Admin().Commit(t.Context(), "billing", map[model.Partition]model.Offset{{Topic: "orders"}: 1}))
	eventually.True(t, testTimeout, "the group has no warnings", func() bool { return strings.Contains(c.nodes[0].page("", "/groups").body, none) })

	listed, err := c.kafka.Admin().Groups(t.Context())
	must(t, err)
	at := slices.IndexFunc(c.nodes, func(n *testNode) bool { return n.NodeID() == listed[0].Coordinator })
	c.nodes[at].Stop()
	c.nodes = slices.Delete(c.nodes, at, at+1)

	var page response
	eventually.True(t, testTimeout, "the group has its lag again", func() bool {
		page = c.nodes[0].page("", "/groups")
		return strings.Contains(page.body, `<td class="n">1</td>`)
	})
	page.lacks(t, none)
}
