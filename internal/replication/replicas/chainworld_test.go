package replicas

import (
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/model"
)

// While borders of two chains move, and these grow and shrink, nodes, power and network do what they want: what was
// acknowledged stays, and at last each topic is on the nodes of its chain.
func TestChainWorlds(t *testing.T) {
	acked, changes := 0, 0
	eachSeed(t, func(t *testing.T, seed uint64) {
		inCluster(t, 5, func(c *cluster) {
			w := &chainWorld{clusterWorld: newClusterWorld(c, seed, 5, 6), border: 3}
			w.mode = "chain"
			w.nodes = [2][]int32{{1, 2, 3}, {4, 5}}
			w.begin()
			w.bring()
			for range 60 {
				w.pass()
				if w.random.IntN(5) == 0 {
					w.change()
					changes++
				}
			}
			w.calm()
			for began := time.Now(); !w.bring(); time.Sleep(time.Second) {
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

// chainWorld has two chains. The partitions of its topic stand for topics: the first is a, the next is b.
type chainWorld struct {
	*clusterWorld
	nodes  [2][]int32
	border int // So many belong to the first.
}

func letter(part int) string { return string(rune('a' + part)) }

// chains are what cluster.chains would be.
func (w *chainWorld) chains() config.Cluster {
	early, late := config.Chain{Name: "early", Nodes: w.nodes[0], To: letter(w.border)}, config.Chain{Name: "late", Nodes: w.nodes[1], From: letter(w.border)}
	all, err := config.ParseChains([]string{early.String(), late.String()})
	w.ok(err)
	return config.Cluster{Chains: all}
}

// change moves the border, or gives a chain a node, or takes one away, and brings topics where they belong then.
func (w *chainWorld) change() {
	of := &w.nodes[w.random.IntN(2)]
	node := int32(w.random.IntN(w.size) + 1)
	switch at := slices.Index(*of, node); {
	case w.random.IntN(2) == 0:
		w.border = 1 + w.random.IntN(w.parts-1)
	case at < 0:
		*of = append(slices.Clone(*of), node)
	case len(*of) > 2:
		*of = slices.Delete(slices.Clone(*of), at, at+1)
	}
	w.bring()
}

// bring moves partitions to the nodes of their chains, in their order, and reports whether all are there.
func (w *chainWorld) bring() bool {
	chains, home := w.chains(), true
	for i := range w.parts {
		var to []model.NodeID
		for _, n := range chains.ChainOf(letter(i)).Nodes {
			to = append(to, model.NodeID(n))
		}
		if p := w.decided("x", int32(i)); !slices.Equal(p.Replicas, to) || len(p.Adding)+len(p.Removing) > 0 {
			home = false
			_ = w.move("x", int32(i), to...) // A node may be down: somebody tries again.
		}
	}
	return home
}
