package simulation

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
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
		refused(t, n, "its clock says")
		restart(n, 14*time.Hour)
		goesOn(t, c, w)

		restart(n, -years)
		if err := c.nodes[0].stop(); err != nil {
			t.Fatal(err)
		}
		restart(c.nodes[1], 0)
	})
}
