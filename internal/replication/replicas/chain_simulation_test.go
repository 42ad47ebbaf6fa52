package replicas

import (
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/model"
)

// The boundary between two chains moves and the chains grow and shrink, amid broker, power and network failures.
// Acknowledged records must survive, and each topic must end up on the brokers of its chain.
func TestChainSimulation(t *testing.T) {
	acked, changes := 0, 0
	eachSeed(t, func(t *testing.T, seed uint64) {
		withCluster(t, 5, func(c *testCluster) {
			w := &chainSimulation{clusterSimulation: newClusterSimulation(c, seed, 5, 6), boundary: 3}
			w.mode = "chain"
			w.nodes = [2][]int32{{1, 2, 3}, {4, 5}}
			w.createTopic()
			w.reassignToChains()
			for range 60 {
				w.tick()
				if w.random.IntN(5) == 0 {
					w.change()
					changes++
				}
			}
			w.heal()
			for began := time.Now(); !w.reassignToChains(); time.Sleep(time.Second) {
				if time.Since(began) > 2*time.Minute {
					t.Fatalf("not all topics are on the nodes of their chains: %v", w.chains())
				}
			}
			w.verify()
			acked += len(w.acked)
		})
	})
	if (acked == 0 || changes == 0) && !seeds.Single() {
		t.Errorf("%d records were acknowledged, chains changed %d times", acked, changes)
	}
}

// chainSimulation simulates two chains. The partitions of its topic stand for topics named a, b and so on.
type chainSimulation struct {
	*clusterSimulation
	nodes    [2][]int32
	boundary int // The number of topics in the first chain.
}

func topicLetter(part int) string { return string(rune('a' + part)) }

// chains returns the equivalent cluster.chains setting.
func (w *chainSimulation) chains() config.Cluster {
	early, late := config.Chain{Name: "early", Nodes: w.nodes[0], To: topicLetter(w.boundary)}, config.Chain{Name: "late", Nodes: w.nodes[1], From: topicLetter(w.boundary)}
	all, err := config.ParseChains([]string{early.String(), late.String()})
	w.ok(err)
	return config.Cluster{Chains: all}
}

// change moves the boundary or adds or removes a chain's node, and then reassigns the topics accordingly.
func (w *chainSimulation) change() {
	of := &w.nodes[w.random.IntN(2)]
	node := int32(w.random.IntN(w.size) + 1)
	switch at := slices.Index(*of, node); {
	case w.random.IntN(2) == 0:
		w.boundary = 1 + w.random.IntN(w.parts-1)
	case at < 0:
		*of = append(slices.Clone(*of), node)
	case len(*of) > 2:
		*of = slices.Delete(slices.Clone(*of), at, at+1)
	}
	w.reassignToChains()
}

// reassignToChains reassigns partitions to the nodes of their chains, in chain order, and reports whether all are in place.
func (w *chainSimulation) reassignToChains() bool {
	chains, diskOf := w.chains(), true
	for i := range w.parts {
		var to []model.NodeID
		for _, n := range chains.ChainOf(topicLetter(i)).Nodes {
			to = append(to, model.NodeID(n))
		}
		if p := w.assignment("x", int32(i)); !slices.Equal(p.Replicas, to) || len(p.Adding)+len(p.Removing) > 0 {
			diskOf = false
			_ = w.reassignTo("x", int32(i), to...) // This fails if a node is down, and is retried later.
		}
	}
	return diskOf
}
