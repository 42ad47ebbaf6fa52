package quorum

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/model"
)

var clusterSeeds = flag.Int("cluster.seeds", 15, "number of seeds for TestClusterSimulation, multiplied by $BARNABAS_WORLDS")

// Nodes crash, stop, are isolated and return. Every acknowledged change must be complete on all nodes, and no
// rejected change may be present.
func TestClusterSimulation(t *testing.T) {
	for seed := range seeds.Each(t, *clusterSeeds) {
		synctest.Test(t, func(t *testing.T) { runSimulation(t, seed) })
	}
}

// proposalResult is the result that a client received.
type proposalResult struct {
	name string
	err  error
}

func runSimulation(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 7))
	size := 3 + 2*int(seed%2)
	c := newCluster(t, size, func(o *Options) { o.SnapshotBytes = 1000 << rng.IntN(4) })
	c.rng = rng
	if rng.IntN(2) == 0 { // Otherwise the faults start while the quorum grows.
		c.awaitVoters(size)
	}
	leaders := map[model.Epoch]model.NodeID{}
	results := make(chan proposalResult, 1000)
	proposed := 0
	for range 60 {
		time.Sleep(time.Duration(rng.Int64N(int64(2 * time.Second))))
		for _, m := range c.nodes {
			if m.Quorum == nil {
				continue
			}
			epoch, leads := m.Leads()
			if other, ok := leaders[epoch]; leads && ok && other != m.id {
				t.Fatalf("nodes %d and %d lead epoch %d", other, m.id, epoch)
			} else if leads {
				leaders[epoch] = m.id
			} else if rng.IntN(10) > 0 {
				continue
			}
			q := m.Quorum
			for range 1 + rng.IntN(3) {
				name := fmt.Sprintf("t%03d", proposed)
				proposed++
				go func() {
					ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
					defer cancel()
					results <- proposalResult{name, q.Propose(ctx, createTopic(name, 2))}
				}()
			}
		}
		time.Sleep(time.Duration(rng.Int64N(int64(3 * time.Millisecond))))
		m := c.nodes[rng.IntN(size)]
		switch k := rng.IntN(8); {
		case m.Quorum == nil:
			m.start()
		case k < 2:
			m.crash()
		case k == 2:
			m.shutDown()
		case k < 5:
			c.mu.Lock()
			c.isolated[m.id] = !c.isolated[m.id]
			c.mu.Unlock()
		}
	}
	for _, m := range c.nodes {
		c.isolate(m, false)
		if m.Quorum == nil {
			m.start()
		}
	}
	time.Sleep(10 * time.Second) // By now an isolated leader has resigned.
	c.create("last")
	at := c.leader()
	for _, m := range c.nodes {
		c.await(fmt.Sprint("the last topic on node ", m.id), func() bool { return m.Image().Topic("last") != nil })
		if diff := cmp.Diff(at.Image().Snapshot(), m.Image().Snapshot()); diff != "" {
			t.Errorf("node %d: %s", m.id, diff)
		}
	}
	good := 0
	for range proposed {
		o := <-results
		topic := at.Image().Topic(o.name)
		switch {
		case topic != nil && len(topic.Partitions) != 2:
			t.Errorf("%s has %d partitions", o.name, len(topic.Partitions))
		case o.err == nil:
			if good++; topic == nil {
				t.Errorf("%s was acknowledged but does not exist", o.name)
			}
		case errors.Is(o.err, ErrNotLeader) && topic != nil:
			t.Errorf("%s was rejected but exists", o.name)
		case !errors.Is(o.err, ErrNotLeader) && !errors.Is(o.err, ErrLeadershipLost) && !errors.Is(o.err, ErrStopped) && !errors.Is(o.err, context.DeadlineExceeded):
			t.Errorf("%s: %v", o.name, o.err)
		}
	}
	if good < 3 {
		t.Errorf("only %d of %d proposals were acknowledged", good, proposed)
	}
}

// A voter that has lost its quorum-state file fails to start, because it could vote twice.
func TestVoterWithoutQuorumStateFailsToStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.awaitVoters(3)
		c.create("a")
		c.awaitTopics("a")
		m := c.nodes[2]
		m.shutDown()
		if err := m.disk.Remove("/data/__cluster_metadata-0/quorum-state"); err != nil {
			t.Fatal(err)
		}
		if err := m.open(); err == nil || !strings.Contains(err.Error(), "quorum-state: missing") {
			t.Error(err)
		}
	})
}
