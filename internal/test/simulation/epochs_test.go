package simulation

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/quorum"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// Earlier releases stored any epoch from a Vote request, even the maximum, and the epoch then overflowed. A restart
// recovers such a cluster.
func TestStoredLastEpochIsDiscarded(t *testing.T) {
	withNodes(t, nil, func(c *Cluster, w *writer) {
		must(t, w.produce(0))
		for i, n := range c.nodes {
			must(t, n.stop(), n.storeQuorumEpoch([]int{math.MaxInt32, math.MaxInt32, math.MinInt32}[i]))
		}
		for _, n := range c.nodes {
			n.start(1)
		}
		must(t, c.Settle(), w.produce(0), w.readAll(0))
	})
}

func (n *node) storeQuorumEpoch(epoch int) error {
	state := fmt.Sprintf(`{"leaderId":-1,"leaderEpoch":%d,"votedId":-1,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}`, epoch)
	return vfs.WriteFile(n.disk, "/data/__cluster_metadata-0/quorum-state", []byte(state))
}

// If the metadata log itself has reached the maximum epoch, the node's error names the recovery command, and that
// command works.
func TestExhaustedEpochsAreRecovered(t *testing.T) {
	withNodes(t, nil, func(c *Cluster, w *writer) {
		for _, n := range c.nodes {
			must(t, n.stop(), n.storeQuorumEpoch(math.MaxInt32-2))
		}
		must(t, c.startTogether(), c.Settle())
		for _, n := range c.nodes {
			must(t, n.stop())
		}
		n := c.nodes[0]
		mustFailToStart(t, n, "barnabas cluster recover")
		dir, err := datadir.OpenAsIs(n.disk, "/data")
		must(t, err)
		_, err = quorum.Recover(dir, []model.NodeID{99}, time.Now())
		must(t, err, dir.SetClusterID(model.UUID{7}.String()), dir.Close())
		n.start(1)
		must(t, n.await())
		_, err = w.describe(n.address())
		must(t, err)
	})
}
