package health

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/wire"
)

// SplitAdvice says what to do about [Cluster.Splits].
const SplitAdvice = "correct the addresses, or see docs/operating/deploy.md#if-the-nodes-form-separate-clusters"

// ForeignNode is a node of another cluster.
type ForeignNode struct {
	Address string `json:"address"`
	Cluster string `json:"cluster"`
}

func (n ForeignNode) String() string {
	return phrase.Printable(fmt.Sprintf("%s belongs to a separate cluster, %s", n.Address, n.Cluster))
}

// Splits returns the problems that show that nodes which are meant to be one cluster are not.
func (h *Cluster) Splits() []string { return h.splits }

func (h *Cluster) reportSplit(problem string) {
	h.splits, h.Problems = append(h.splits, problem), append(h.Problems, problem)
}

func (h *Cluster) findForeignSeeds() {
	for _, n := range h.Nodes {
		if n.ForeignSeed != nil {
			h.reportSplit(fmt.Sprintf("node %d has not joined its configured cluster: %s", n.ID, n.ForeignSeed))
		}
	}
}

// bootstrapTimeout keeps a machine that is down from holding up the report.
const bootstrapTimeout = time.Second

// CompareBootstrap reports each bootstrap address that leads to another cluster. It ignores those that do not respond.
func (h *Cluster) CompareBootstrap(ctx context.Context, addresses []string, o conn.Options) {
	if len(addresses) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, bootstrapTimeout)
	defer cancel()
	ids := make([]string, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() {
			c := conn.New(address, o)
			defer c.Close()
			if r, err := cluster.Ask[*wire.DescribeClusterResponse](ctx, c, wire.NewDescribeClusterRequest()); err == nil {
				ids[i] = r.ClusterID
			}
		})
	}
	wg.Wait()
	for i, id := range ids {
		if id != "" && id != h.ID {
			h.reportSplit("the bootstrap address " + ForeignNode{addresses[i], id}.String())
		}
	}
}
