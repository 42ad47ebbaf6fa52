package simulation

import (
	"cmp"
	"errors"
	"flag"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/wire"
)

// clusterLog is told what nodes say.
func clusterLog(t *testing.T) slog.Handler {
	if *logs {
		return slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug})
	}
	return slog.DiscardHandler
}

// Three nodes find each other, copy a topic to all of them, and stop.
func TestClusterForms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := NewCluster(1, 3, clusterLog(t))
		if err != nil {
			t.Fatal(err)
		}
		if err := c.AddWriter(3); err != nil {
			t.Fatal(err)
		}
		done := make(chan struct{})
		time.AfterFunc(5*time.Second, func() { close(done) })
		if err := c.Work(done); err != nil {
			t.Error(err)
		}
		if err := c.Settle(); err != nil {
			t.Error(err)
		}
		if err := c.Finish(); err != nil {
			t.Error(err)
		}
	})
}

// When a node dies others do its work soon after its session has ended. It comes back
// and catches up.
func TestClusterGoesOn(t *testing.T) {
	f := func(name string, how ending, find func(*Cluster) (*node, error)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, err := NewCluster(1, 3, clusterLog(t))
				if err = cmp.Or(err, c.AddWriter(1), c.writers[0].produce(0), c.Settle()); err != nil {
					t.Fatal(err)
				}
				n, err := find(c)
				if err != nil {
					t.Fatal(err)
				}
				w := c.writers[0] // Who asks that node waits for it, too.
				w.seeds = slices.DeleteFunc(slices.Clone(c.seeds), func(at string) bool { return at == n.address() })
				began := time.Now()
				if how == stop {
					err = n.stop()
				} else {
					n.crash(how, 1)
				}
				if err = cmp.Or(err, c.writers[0].produce(0)); err != nil {
					t.Fatal(err)
				}
				if took := time.Since(began); took > 30*time.Second {
					t.Errorf("nothing could be written for %v", took)
				} else {
					t.Logf("written again after %v", took)
				}
				n.start(1)
				if err := cmp.Or(n.await(), c.Settle(), c.Finish()); err != nil {
					t.Error(err)
				}
			})
		})
	}
	leader := func(c *Cluster) (*node, error) { return c.leader(c.writers[0], 0) }
	controller := func(c *Cluster) (*node, error) { return c.controller(c.writers[0]) }
	f("leader is killed", kill, leader)
	f("leader loses power", powerCut, leader)
	f("leader stops", stop, leader)
	f("controller is killed", kill, controller)
	f("controller loses power", powerCut, controller)
	f("controller stops", stop, controller)
}

// A node that is cut off stops cleanly, though a client waits for what only the
// controller decides.
func TestStopsWithoutController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := NewCluster(1, 3, clusterLog(t))
		if err = cmp.Or(err, c.AddWriter(1), c.Settle()); err != nil {
			t.Fatal(err)
		}
		n := c.nodes[2]
		for _, o := range c.nodes {
			c.net.cut(way{n.name, o.name})
		}
		time.AfterFunc(500*time.Millisecond, func() {
			q := wire.NewCreateTopicsRequest()
			wire.Extend(&q.Topics).Name = "a"
			if _, err := c.writers[0].ask(n.address(), q); err == nil {
				t.Error("a topic was made without a controller")
			}
		})
		if err := n.stop(); err != nil {
			t.Error(err)
		}
		for _, o := range c.nodes {
			c.net.mend(way{n.name, o.name})
		}
		if err := c.Stop(); err != nil {
			t.Error(err)
		}
	})
}

var stormy = flag.Int("clusters", 10, "how many clusters to put through a storm, times $BARNABAS_WORLDS")

// Nodes lose power, are killed and stopped while they work, start and stop, one after the
// other, and the network is cut one way or both: what a client was told is kept, once and
// in order. When it is over all copies are in sync, and the same.
func TestClusterWeathersStorms(t *testing.T) {
	for seed := range seeds.Each(t, *stormy) {
		synctest.Test(t, func(t *testing.T) {
			if err := storm(seed, clusterLog(t)); err != nil {
				t.Errorf("seed %d: %v", seed, err)
			}
		})
		if t.Failed() {
			return
		}
	}
}

func storm(seed uint64, log slog.Handler) error {
	c, err := NewCluster(seed, 3+2*int(seed%2), log)
	for range 2 {
		err = cmp.Or(err, c.AddWriter(2))
	}
	if err == nil {
		c.writers[0].trims = true
		err = c.Storm(8)
	}
	if err == nil {
		err = c.Settle()
	}
	if err == nil {
		return c.Finish()
	}
	return errors.Join(err, c.Stop())
}
