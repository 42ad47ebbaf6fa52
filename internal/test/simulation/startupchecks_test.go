package simulation

import (
	"cmp"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/wire"
)

// extraNode returns an additional node with the given disk, configured to join the cluster.
func extraNode(t *testing.T, c *Cluster, disk *vfs.Mem, options ...string) *node {
	return &node{name: "10.0.0.9", join: c.seeds[0], net: c.net, disk: disk, options: options, log: slog.New(clusterLog(t))}
}

// expectStartFailure starts a node and checks that it fails with the given message.
func expectStartFailure(t *testing.T, n *node, want string) {
	t.Helper()
	n.start(1)
	select {
	case <-n.current.started:
	case <-time.After(time.Minute):
	}
	if err := n.stop(); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %q", err, want)
	}
}

// checkHealthy checks that the cluster is in sync and has all acknowledged records.
func checkHealthy(t *testing.T, c *Cluster, w *writer) {
	t.Helper()
	if err := errors.Join(c.Settle(), w.produce(0), w.readAll(0)); err != nil {
		t.Error(err)
	}
}

// A second node cannot take a live node's identity, either with a copy of its disk or with its id.
func TestDuplicateNodeIsRejected(t *testing.T) {
	withNodes(t, nil, func(c *Cluster, w *writer) {
		for _, n := range c.nodes {
			expectStartFailure(t, extraNode(t, c, n.disk.KillClone()), "runs at "+n.address())
		}
		expectStartFailure(t, extraNode(t, c, vfs.NewMem(), "node.id=2"), "another node with node.id 2 is alive")
		checkHealthy(t, c, w)
	})
}

// A node with a copied disk replaces an unreachable original. If the original returns, one of the two stops.
func TestOriginalReturnsAfterClonedNode(t *testing.T) {
	withNodes(t, nil, func(c *Cluster, _ *writer) {
		old := c.nodes[2]
		c.net.cut(link{old.name, ""})
		c.net.cut(link{"", old.name})
		twin := extraNode(t, c, old.disk.KillClone())
		c.nodes = append(c.nodes, twin)
		twin.start(1)
		err := twin.await()
		if err != nil {
			t.Fatal(err)
		}
		old.current.host.heal()
		select {
		case err = <-old.current.broker.Fatal():
		case err = <-twin.current.broker.Fatal():
		case <-time.After(time.Minute):
		}
		if err == nil || !strings.Contains(err.Error(), "is a copy of the other") {
			t.Error(err)
		}
	})
}

// The first node has no cluster.join. After losing its disk, it does not bootstrap a second cluster at its address.
// Once it is given cluster.join, it regains its identity and data. A partition whose only replica was on that disk
// does not get an empty leader.
func TestFirstNodeWithWipedDisk(t *testing.T) {
	withNodes(t, nil, func(c *Cluster, w *writer) {
		n := c.nodes[0]
		q := wire.NewCreateTopicsRequest()
		q.TimeoutMs = 3000
		q.Topics = []wire.CreateTopicsRequestCreatableTopic{{
			Name: "single", NumPartitions: -1, ReplicationFactor: -1,
			Assignments: []wire.CreateTopicsRequestCreatableReplicaAssignment{{BrokerIDs: []int32{1}}},
		}}
		_, err := w.request(n.address(), q)
		if err := errors.Join(err, w.produce(0), w.produce(1), w.produce(2)); err != nil {
			t.Fatal(err)
		}
		n.crash(powerCut, 0)
		n.disk = vfs.NewMem()
		n.start(1)
		if err := n.await(); err != nil {
			t.Fatal(err)
		}
		const want = "has a node at this address, whose data directory was empty"
		select {
		case err = <-n.current.broker.Fatal():
		case <-time.After(10 * time.Second):
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatal(err)
		}

		other := c.nodes[2] // This node joins through that address, and must stay in its cluster.
		err = other.stop()
		other.start(1)
		if err := errors.Join(err, other.await()); err != nil {
			t.Fatal(err)
		}

		n.crash(kill, 0)
		expectStartFailure(t, n, want)

		n.disk, n.join, n.options = vfs.NewMem(), c.seeds[1], []string{"node.id=1"}
		n.start(1)
		if err := n.await(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		single := *w
		single.topic = "single"
		if m, err := single.describe(n.address()); err != nil || m.Topics[0].Partitions[0].LeaderID != -1 {
			t.Errorf("%+v, %v", m, err)
		}
		if err := errors.Join(w.deleteTopic("single"), c.Finish()); err != nil {
			t.Error(err)
		}
	})
}

// The first node is restored from a backup that was taken while it was standalone. It must not continue as a second
// cluster with the same cluster id.
func TestNodeRestoredFromStandaloneBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := NewCluster(1, 1, clusterLog(t))
		defer func() {
			if err := c.Stop(); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Second) // Let messages in flight arrive.
		}()
		n := c.nodes[0]
		backup := n.disk.KillClone()
		if err := cmp.Or(err, c.add(t, n.address(), nil), c.add(t, n.address(), nil), c.AddWriter(1), c.Settle(), c.writers[0].produce(0), n.stop()); err != nil {
			t.Fatal(err)
		}
		n.disk = backup
		n.start(1)
		if err := n.await(); err != nil {
			t.Fatal(err)
		}
		const want = "is from before other nodes voted"
		select {
		case err = <-n.current.broker.Fatal():
		case <-time.After(10 * time.Second):
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatal(err)
		}
		n.crash(kill, 0)
		expectStartFailure(t, n, want)

		n.disk, n.join, n.options = vfs.NewMem(), c.seeds[1], []string{"node.id=1"}
		n.start(1)
		if err := n.await(); err != nil {
			t.Fatal(err)
		}
		checkHealthy(t, c, c.writers[0])
	})
}

// Nodes restart at each other's addresses, as containers may.
func TestNodesSwapAddresses(t *testing.T) {
	withNodes(t, nil, func(c *Cluster, w *writer) {
		if err := w.produce(0); err != nil {
			t.Fatal(err)
		}
		for _, n := range c.nodes {
			n.crash(kill, 0)
		}
		c.nodes[0].disk, c.nodes[1].disk, c.nodes[2].disk = c.nodes[1].disk, c.nodes[2].disk, c.nodes[0].disk
		for _, n := range c.nodes {
			n.start(1)
		}
		checkHealthy(t, c, w)
	})
}
