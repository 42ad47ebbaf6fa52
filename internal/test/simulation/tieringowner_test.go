package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/node/format"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// termTime is long enough for a write to cause a new term, and for every node to see that.
const termTime = 2 * time.Minute

// twin starts a cluster with the same addresses, settings and store on a network of its own, from the given disks.
func (c *tieredCluster) twin(disks []*vfs.Mem) *tieredCluster {
	c.t.Helper()
	x := &tieredCluster{&Cluster{seed: c.seed, rng: rand.New(rand.NewPCG(c.seed, 13)), net: newNetwork(c.seed), seeds: c.seeds}, c.t, c.store}
	x.net.setMaxLatency(time.Millisecond)
	for i, n := range c.nodes {
		x.nodes = append(x.nodes, &node{
			name: n.name, join: n.join, net: x.net, log: n.log.With("twin", true), disk: disks[i], options: n.options, remoteStore: c.store,
		})
	}
	must(c.t, x.startAll(time.Second, x.nodes...))
	return x
}

// snapshot returns what a snapshot of each node's volume would hold.
func (c *tieredCluster) snapshot() (disks []*vfs.Mem) {
	for _, n := range c.nodes {
		disks = append(disks, n.disk.KillClone())
	}
	return disks
}

// in returns a writer of the same topic in a twin of its cluster.
func (w *writer) in(twin *tieredCluster) *writer {
	x := newWriter(twin.net, 50, rand.New(rand.NewPCG(1, 50)), twin.seeds)
	x.topic, x.id, x.parts = w.topic, w.id, slices.Clone(w.parts)
	return x
}

func (c *tieredCluster) termKeys() []string {
	return slices.DeleteFunc(c.store.Keys("owners/"), func(key string) bool { return !strings.Contains(key, ".term-") })
}

// deleteTerms is what an operator does to admit a cluster. It also leaves the store as a release without terms did.
func (c *tieredCluster) deleteTerms() {
	for _, key := range c.termKeys() {
		must(c.t, c.store.Delete(context.Background(), key))
	}
}

func (c *tieredCluster) expectUnchanged(what string, do func()) {
	c.t.Helper()
	before := c.store.Keys("")
	if do(); !slices.Equal(c.store.Keys(""), before) {
		c.t.Errorf("%s: the store has %v, and had %v", what, c.store.Keys(""), before)
	}
}

func (c *tieredCluster) expectProblem(want string) {
	c.t.Helper()
	if got := fmt.Sprint(c.clusterStatus(c.t, c.seeds[0]).Problems); !strings.Contains(got, want) {
		c.t.Errorf("the problems are %s, want %q", got, want)
	}
}

// A copy of a cluster has its id, its topics and its storage ids. It must neither add to the original's objects nor delete
// them, by retention or with a topic.
func TestCopyOfAClusterChangesNothing(t *testing.T) {
	//test:slow
	withTiering(t, seeds.One(t), 3, []string{noBackups}, func(c *tieredCluster) {
		t, w := c.t, c.addTopic(1)
		c.fill(w, 20)
		disks := c.snapshot()
		c.fill(w, 20)
		time.Sleep(termTime)
		c.expectUnchanged("a copy", func() {
			copied := c.twin(disks)
			defer copied.stopAlone()
			x := w.in(copied)
			defer x.close()
			must(t, x.configure("retention.bytes", "1"))
			time.Sleep(time.Minute)
			copied.expectProblem("the same cluster id")
			must(t, x.deleteTopic(x.topic))
			time.Sleep(sweepTime)
			if left := copied.nodes[0].current.broker.Image().RemoteTopics(); len(left) > 0 {
				t.Errorf("the copy cannot forget %v", left)
			}
			copied.fill(copied.addTopic(1), 20)
			copied.expectProblem("the same cluster id")
		})
		before := c.segmentsInStore(w)
		if c.fill(w, 20); c.segmentsInStore(w) <= before || len(c.termKeys()) != 2 {
			t.Errorf("the original has uploaded %d more segments, and the terms are %v", c.segmentsInStore(w)-before, c.termKeys())
		}
		c.checkReplicas(w)
	})
}

// A copy of an idle cluster cannot be told from the original. Once both are used, only one keeps the store, however its
// requests fail.
func TestOnlyOneOfTwoEqualClustersKeepsWriting(t *testing.T) {
	//test:slow
	for seed := range seeds.Each(t, *tieredSeeds/2) {
		withTiering(t, seed, 3, nil, func(c *tieredCluster) {
			t := c.t
			c.fill(c.addTopic(1), 20)
			time.Sleep(termTime)
			copied := c.twin(c.snapshot())
			defer copied.stopAlone()
			copied.writers = []*writer{c.writers[0].in(copied)}
			both := map[*tieredCluster]*writer{c: c.addTopic(1), copied: copied.addTopic(1)}
			fill := func() (uploading int) {
				for _, x := range []*tieredCluster{c, copied} {
					before := x.segmentsInStore(both[x])
					if x.fill(both[x], 20); x.segmentsInStore(both[x]) > before {
						uploading++
					}
				}
				return uploading
			}
			c.store.SetFaults(faultystore.Faults{Late: 0.4, LateBy: 20 * time.Second})
			fill()
			c.store.SetFaults(faultystore.Faults{})
			time.Sleep(termTime)
			for range 2 {
				if n := fill(); n != 1 {
					t.Errorf("%d clusters upload; the terms are %v", n, c.termKeys())
				}
			}
		})
	}
}

// A cluster with a fixed id loses all its disks and is formatted again. What it left in the store stays fit for a restore.
func TestNewClusterWithTheSameIDChangesNothing(t *testing.T) {
	withTiering(t, seeds.One(t), 3, nil, func(c *tieredCluster) {
		defer c.stopAlone()
		c.fill(c.addTopic(1), 20)
		id := c.nodes[0].current.broker.ClusterID()
		c.destroy()
		c.nodes[0].format(c.t, format.Options{ClusterID: id})
		fresh := c.twin(c.snapshot())
		defer fresh.stopAlone()
		if got := fresh.nodes[0].current.broker.ClusterID(); got != id {
			c.t.Fatalf("the new cluster has the id %s, want %s", got, id)
		}
		c.expectUnchanged("with terms", func() { fresh.fill(fresh.addTopic(1), 20) })
		fresh.expectProblem("the same cluster id")
		c.deleteTerms()
		c.expectUnchanged("without terms", func() { time.Sleep(termTime) })
		fresh.expectProblem("has not claimed it")

		for _, key := range c.store.Keys("") {
			must(c.t, c.store.Delete(context.Background(), key))
		}
		if time.Sleep(termTime); fresh.segmentsInStore(fresh.writers[0]) == 0 {
			c.t.Error("the new cluster does not use the emptied location")
		}
	})
}

// A cluster that is rolled back looks like a copy, until the operator deletes the terms.
func TestRolledBackClusterWaitsForTheOperator(t *testing.T) {
	withTiering(t, seeds.One(t), 3, []string{noBackups}, func(c *tieredCluster) {
		t, w, other := c.t, c.addTopic(1), c.addTopic(1)
		c.fill(w, 20)
		disks := c.snapshot()
		c.fill(other, 20)
		time.Sleep(termTime)
		must(t, stopAll(c.nodes, powerCut))
		for i, n := range c.nodes {
			n.disk = disks[i]
		}
		must(t, c.startAll(0, c.nodes...), c.Settle())
		c.expectUnchanged("after the rollback", func() { c.fill(w, 20) })
		c.checkReplicas(w)
		before := c.segmentsInStore(w)
		c.deleteTerms()
		if time.Sleep(termTime); c.segmentsInStore(w) <= before || len(c.termKeys()) == 0 {
			t.Errorf("%d more segments were uploaded, and the terms are %v", c.segmentsInStore(w)-before, c.termKeys())
		}
		c.checkReplicas(w)
	})
}

// The metadata keeps nothing of remote storage after the last tiered topic, and the cluster can still use the location again.
func TestLocationIsReusedAfterTheLastTopic(t *testing.T) {
	//test:slow
	withTiering(t, seeds.One(t), 3, nil, func(c *tieredCluster) {
		t, w := c.t, c.addTopic(1)
		c.fill(w, 20)
		must(t, w.configure("remote.log.delete.on.disable", "true"), w.configure("remote.storage.enable", "false"))
		time.Sleep(sweepTime)
		if terms := c.nodes[0].current.broker.Image().OwnerTerms(); len(terms) > 0 {
			t.Errorf("the metadata has the terms %v", terms)
		}
		must(t, c.store.Put(t.Context(), remote.Partition{StorageID: w.id}.Prefix()+"landed-late", objstore.Bytes(nil)))
		again := c.addTopic(1)
		if c.fill(again, 20); c.segmentsInStore(again) == 0 {
			t.Errorf("nothing was uploaded; the terms are %v", c.termKeys())
		}
	})
}

// A directory that is not mounted looks empty. If the last tiered topic is deleted meanwhile, the cluster must remember its
// term, because the directory still holds it.
func TestTermOutlivesAnUnmountedLocation(t *testing.T) {
	//test:slow
	withTiering(t, seeds.One(t), 3, nil, func(c *tieredCluster) {
		t, ctx, w := c.t, c.t.Context(), c.addTopic(1)
		c.fill(w, 20)
		time.Sleep(termTime)
		hidden := map[string][]byte{}
		for _, key := range c.store.Keys("") {
			content, err := c.store.Get(ctx, key, 0, 1<<30)
			must(t, err, c.store.Delete(ctx, key))
			hidden[key] = content
		}
		must(t, w.configure("remote.log.delete.on.disable", "true"), w.configure("remote.storage.enable", "false"))
		time.Sleep(sweepTime)
		if left := c.nodes[0].current.broker.Image().RemoteTopics(); len(left) > 0 {
			t.Fatalf("the metadata still has %v, so this test shows nothing", left)
		}
		for key, content := range hidden {
			must(t, c.store.Put(ctx, key, objstore.Bytes(content)))
		}
		again := c.addTopic(1)
		if c.fill(again, 20); c.segmentsInStore(again) == 0 {
			t.Errorf("nothing was uploaded; the terms are %v", c.termKeys())
		}
	})
}

// lateTermStore fails the writes of held terms while isLate is set, and keeps their keys so that the test can land them.
type lateTermStore struct {
	*faultystore.Store
	isLate atomic.Bool
	keys   sync.Map
}

func (s *lateTermStore) Put(ctx context.Context, key string, body objstore.Body) error {
	if s.isLate.Load() && strings.Contains(key, ".term-") && !strings.HasSuffix(key, "-") {
		s.keys.Store(key, nil)
		return faultystore.ErrLost
	}
	return s.Store.Put(ctx, key, body)
}

// The write of a term lands after the last tiered topic is gone and the metadata has forgotten the term.
func TestLateTermDoesNotLockTheClusterOut(t *testing.T) {
	//test:slow
	withTiering(t, seeds.One(t), 3, nil, func(c *tieredCluster) {
		t, s := c.t, &lateTermStore{Store: c.store}
		s.isLate.Store(true)
		c.useStore(s)
		w := c.addTopic(1)
		time.Sleep(termTime)
		must(t, w.configure("remote.log.delete.on.disable", "true"), w.configure("remote.storage.enable", "false"))
		time.Sleep(sweepTime)
		s.isLate.Store(false)
		landed := 0
		for key := range s.keys.Range {
			must(t, c.store.Put(t.Context(), key.(string), objstore.Bytes(nil)))
			landed++
		}
		if terms := c.nodes[0].current.broker.Image().OwnerTerms(); landed == 0 || len(terms) > 0 {
			t.Fatalf("%d terms landed late and the metadata still has %v, so this test shows nothing", landed, terms)
		}
		again := c.addTopic(1)
		if c.fill(again, 20); c.segmentsInStore(again) == 0 {
			t.Errorf("nothing was uploaded; the terms are %v", c.termKeys())
		}
	})
}

// With dedicated controllers, the node that backs up the metadata and begins the terms has no partitions.
func TestDedicatedControllerReportsBackupsAndBeginsTerms(t *testing.T) {
	//test:slow
	withDedicatedControllers(t, 3, 1, func(t *testing.T, cluster *Cluster) {
		c := &tieredCluster{cluster, t, faultystore.New(1)}
		must(t, stopAll(c.nodes, stop))
		for _, n := range c.nodes {
			n.remoteStore, n.options = c.store, append(n.options, tieredOptions(backupOften)...)
		}
		must(t, c.startAll(0, c.nodes...))
		w := c.addTopic(1)
		time.Sleep(termTime)
		before := c.termKeys()
		c.fill(w, 20)
		if time.Sleep(termTime); slices.Equal(c.termKeys(), before) {
			t.Errorf("the terms are still %v", before)
		}
		c.store.SetFaults(faultystore.Faults{Down: true})
		c.addUser("olga")
		time.Sleep(time.Minute)
		c.expectProblem("node 1 cannot back up metadata")
		c.store.SetFaults(faultystore.Faults{})
		time.Sleep(backupTime)
		c.expectProblem("[]")
	})
}
