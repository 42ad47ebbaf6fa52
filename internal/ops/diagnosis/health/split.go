package health

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/internal/private/healthcheck"
	"github.com/barnabas-log/barnabas/internal/private/nodereport"
	"github.com/barnabas-log/barnabas/wire"
)

const splitRemedy = "correct the addresses"

// bootstrapTimeout keeps a machine that is down from holding up the report.
const bootstrapTimeout = time.Second

// Bootstrap says to which cluster each bootstrap address leads. It lacks the addresses that do not respond.
type Bootstrap []nodereport.ForeignNode

// AskBootstrap asks the addresses on connections of their own, so that it can run beside [Examine].
func AskBootstrap(ctx context.Context, addresses []string, o conn.Options) Bootstrap {
	if len(addresses) < 2 {
		return nil
	}
	o.ClientID = cmp.Or(o.ClientID, "barnabas-cli") // The usage report would otherwise show an application without a name.
	found := make(Bootstrap, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		limit := bootstrapTimeout
		if i == 0 { // The user expects a report on this address, even if a faster one has served it.
			limit = snapshot.ResponseLimit
		}
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			c := conn.New(address, o)
			defer c.Close()
			if r, err := cluster.Request[*wire.DescribeClusterResponse](ctx, c, wire.NewDescribeClusterRequest()); err == nil {
				found[i] = nodereport.ForeignNode{Address: address, Cluster: r.ClusterID}
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(found, func(n nodereport.ForeignNode) bool { return n.Cluster == "" })
}

// CompareBootstrap reports each bootstrap address that leads to another cluster.
func (h *Cluster) CompareBootstrap(found Bootstrap) {
	for _, n := range found {
		if n.Cluster != h.ID {
			h.report(healthcheck.SplitCluster, wholeCluster, splitRemedy, "the bootstrap address %s", n)
		}
	}
}
