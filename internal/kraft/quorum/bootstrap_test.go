package quorum

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// directoryOf returns the directory id of a node's first disk.
func directoryOf(t *testing.T, id model.NodeID) model.UUID {
	t.Helper()
	dir, err := datadir.Open(vfs.NewMem(), "/data", datadir.Identity{Node: id, Cluster: "AAAAAAAAAAAAAAAAAAAAAQ"}, rand.NewChaCha8([32]byte{byte(id)}))
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	return dir.Meta().Directory
}

// Nodes that bootstrap a cluster together are voters from the start, and a node that joins later learns of them. One
// of them alone cannot become leader.
func TestBootstrappingNodesAreVotersFromStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var initialVoters []raft.Voter
		for id := model.NodeID(1); id <= 3; id++ {
			initialVoters = append(initialVoters, raft.Voter{
				Replica:   raft.Replica{ID: id, Directory: directoryOf(t, id)},
				Endpoints: []raft.Endpoint{{Listener: "PLAINTEXT", Host: fmt.Sprint("node-", id), Port: 9092}},
			})
		}
		c := newCluster(t, 0, func(o *Options) {
			if o.Join = true; o.Self <= 3 {
				o.InitialVoters = initialVoters
			}
		})
		for id := model.NodeID(1); id <= 4; id++ {
			c.nodes = append(c.nodes, &clusterNode{c: c, id: id, addressIndex: int(id), disk: vfs.NewMem()})
		}
		c.nodes[0].start()
		time.Sleep(time.Minute)
		if _, leads := c.nodes[0].Leads(); leads {
			t.Fatal("one of three voters became leader alone")
		}
		c.nodes[0].crash()
		for _, m := range c.nodes[:3] {
			m.start()
		}
		c.create("a")
		c.nodes[3].start()
		c.awaitTopics("a")
		for _, m := range c.nodes {
			if n := len(m.Status().Voters); n != 3 {
				t.Errorf("node %d knows %d voters", m.id, n)
			}
		}
		c.leader().crash() // Two of three voters are a majority.
		c.create("b")
		for _, m := range c.nodes {
			m.crash()
		}
		for _, m := range c.nodes {
			m.start()
		}
		c.awaitTopics("a", "b")
	})
}
