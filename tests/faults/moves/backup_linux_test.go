//go:build integration

package moves

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// The procedure of docs/operating/backup.md yields all records in the worst order: the target of the moves is copied
// first, and their source after they have had the chance to finish.
func TestBackupNodeByNodeDuringMoves(t *testing.T) {
	t.Parallel()
	c := newBrokers(t)
	x := c.startStalledMove()
	c.awaitPauseFails("still being reassigned")
	c.liftThrottle()
	c.Run("cluster rebalance --pause --wait 1m")
	c.add() // A running balancer would move a replica here.
	nodes := c.Nodes(3, 2, 1, voterID)
	for _, n := range nodes {
		c.await("a copy during which no file vanishes", func() bool {
			must(t, os.RemoveAll(n.Data+".backup"))
			return exec.Command("cp", "-a", n.Data, n.Data+".backup").Run() == nil
		})
		c.awaitSettled("single", 1)
	}

	for _, n := range nodes {
		n.Kill()
		must(t, os.RemoveAll(n.Data))
		must(t, os.Rename(n.Data+".backup", n.Data))
	}
	c.Launch()
	c.requests = c.client().SeedBrokers()[0]
	c.Run("cluster rebalance --resume")
	x.checkComplete()
}

func TestPauseWaitsForAMoveBetweenDirectories(t *testing.T) {
	t.Parallel()
	const throttle = "replica.alter.log.dirs.io.max.bytes.per.second"
	from, to, c := t.TempDir(), t.TempDir(), newBrokers(t, "cluster.balancer=off")
	c.add("log.dirs=" + from + "," + to)
	c.create("single", "-r 1").write(0, 8000, kibibyte())
	if _, err := os.Stat(filepath.Join(to, "single-0")); err == nil {
		to = from
	}
	c.Run("config set broker 1 " + throttle + "=1")
	_, err := kadm.NewClient(c.client()).AlterBrokerReplicaLogDirs(t.Context(), 1, kadm.AlterReplicaLogDirsReq{to: {"single": {0: {}}}})
	must(t, err)
	c.awaitPauseFails("node 1 is still moving 1 replica")
	c.Run("config unset broker 1 " + throttle)
	c.Run("cluster rebalance --pause --wait 1m")
	_, err = os.Stat(filepath.Join(to, "single-0"))
	must(t, err)
}

// awaitPauseFails expects the wait for moves to fail for a reason. On a busy machine, it may first time out for another.
func (c *brokers) awaitPauseFails(reason string) {
	c.t.Helper()
	c.await(reason, func() bool {
		out, err := c.Try("cluster rebalance --pause --wait 1s")
		if err == nil || !strings.Contains(out, "stays paused") {
			c.t.Fatalf("during a move: %v: %s", err, out)
		}
		return strings.Contains(out, reason)
	})
}
