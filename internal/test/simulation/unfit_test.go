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

// beside is a further machine with a disk, which is told to join.
func beside(t *testing.T, c *Cluster, disk *vfs.Mem, options ...string) *node {
	return &node{name: "10.0.0.9", join: c.seeds[0], net: c.net, disk: disk, options: options, log: slog.New(clusterLog(t))}
}

// refused starts a node that must not, and say so.
func refused(t *testing.T, n *node, want string) {
	t.Helper()
	n.start(1)
	select {
	case <-n.life.started:
	case <-time.After(time.Minute):
	}
	if err := n.stop(); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %q", err, want)
	}
}

// goesOn holds a cluster to being whole, and to having what it was given.
func goesOn(t *testing.T, c *Cluster, w *writer) {
	t.Helper()
	if err := errors.Join(c.Settle(), w.produce(0), w.readAll(0)); err != nil {
		t.Error(err)
	}
}

// Neither a copy of its disk nor its id makes a second one of a node that lives.
func TestOneDirectoryOneNode(t *testing.T) {
	withNodes(t, nil, func(c *Cluster, w *writer) {
		for _, n := range c.nodes {
			refused(t, beside(t, c, n.disk.KillClone()), "runs at "+n.address())
		}
		refused(t, beside(t, c, vfs.NewMem(), "node.id=2"), "another node with node.id 2 is alive")
		goesOn(t, c, w)
	})
}

// A copy takes the place of a node that does not answer. If that one comes back, one of the two ends.
func TestTwinComesBack(t *testing.T) {
	withNodes(t, nil, func(c *Cluster, _ *writer) {
		old := c.nodes[2]
		c.net.cut(way{old.name, ""})
		c.net.cut(way{"", old.name})
		twin := beside(t, c, old.disk.KillClone())
		c.nodes = append(c.nodes, twin)
		twin.start(1)
		err := twin.await()
		if err != nil {
			t.Fatal(err)
		}
		old.life.host.mend()
		select {
		case err = <-old.life.broker.Fatal():
		case err = <-twin.life.broker.Fatal():
		case <-time.After(time.Minute):
		}
		if err == nil || !strings.Contains(err.Error(), "is a copy of the other") {
			t.Error(err)
		}
	})
}

// The first node, which names no other, does not begin a second cluster at its address with a new disk. Told to join,
// it is the old node again and has all that it had; a partition of which it had the only copy is not led empty.
func TestWiped(t *testing.T) {
	withNodes(t, nil, func(c *Cluster, w *writer) {
		n := c.nodes[0]
		q := wire.NewCreateTopicsRequest()
		q.TimeoutMs = 3000
		q.Topics = []wire.CreateTopicsRequestCreatableTopic{{
			Name: "single", NumPartitions: -1, ReplicationFactor: -1,
			Assignments: []wire.CreateTopicsRequestCreatableReplicaAssignment{{BrokerIDs: []int32{1}}},
		}}
		_, err := w.ask(n.address(), q)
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
		case err = <-n.life.broker.Fatal():
		case <-time.After(10 * time.Second):
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatal(err)
		}

		other := c.nodes[2] // It joins by that address, and is right to stay where it is.
		err = other.stop()
		other.start(1)
		if err := errors.Join(err, other.await()); err != nil {
			t.Fatal(err)
		}

		n.crash(kill, 0)
		refused(t, n, want)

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
		if err := errors.Join(w.remove("single"), c.Finish()); err != nil {
			t.Error(err)
		}
	})
}

// A node does not start with a clock that is years ahead. With one in the wrong time zone it does,
// and one that is years behind keeps nobody else from starting.
func TestClockAhead(t *testing.T) {
	const years = 3 * 365 * 24 * time.Hour
	withNodes(t, nil, func(c *Cluster, w *writer) {
		restart := func(n *node, ahead time.Duration) {
			t.Helper()
			err := n.stop()
			n.ahead = ahead
			n.start(1)
			if err := errors.Join(err, n.await()); err != nil {
				t.Fatal(err)
			}
		}
		n := c.nodes[2]
		if err := errors.Join(w.produce(0), n.stop()); err != nil {
			t.Fatal(err)
		}
		n.ahead = years
		refused(t, n, "its clock reads")
		restart(n, 14*time.Hour)
		goesOn(t, c, w)

		restart(n, -years)
		if err := c.nodes[0].stop(); err != nil {
			t.Fatal(err)
		}
		restart(c.nodes[1], 0)
	})
}

// The first node is restored from a backup of the time when it was alone. It does not go on as a
// second cluster with the id of the first.
func TestRestoredFromAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := NewCluster(1, 1, clusterLog(t))
		defer func() {
			if err := c.Stop(); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Second) // What is on its way arrives.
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
		case err = <-n.life.broker.Fatal():
		case <-time.After(10 * time.Second):
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatal(err)
		}
		n.crash(kill, 0)
		refused(t, n, want)

		n.disk, n.join, n.options = vfs.NewMem(), c.seeds[1], []string{"node.id=1"}
		n.start(1)
		if err := n.await(); err != nil {
			t.Fatal(err)
		}
		goesOn(t, c, c.writers[0])
	})
}

// Nodes come back each at the address of another, as containers do.
func TestAddressesGoRound(t *testing.T) {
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
		goesOn(t, c, w)
	})
}
