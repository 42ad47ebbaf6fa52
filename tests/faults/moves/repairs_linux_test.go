//go:build integration

package moves

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

const (
	quickRepairs = "replica.replacement.delay.ms=1000"
	// repairTime is how long a test lets the balancer try a repair that must not happen.
	repairTime = 7 * time.Second
)

func TestRebuildDeletesNothingToMakeRoom(t *testing.T) {
	if !inOwnNamespaces(t) {
		return
	}
	c := newBrokers(t, quickRepairs)
	dirs := c.addOnSmallDisks(4, "log.retention.disk.percent=70")
	c.Run("cluster rebalance --pause")
	x := c.create("kept", "-p 8 -c retention.ms=-1 -c segment.bytes=1MiB -c durability=os")
	x.fill(dirs, 63)
	c.awaitSettled("kept", 3)
	c.stop(4)
	c.Run("cluster rebalance --resume")
	time.Sleep(repairTime)
	x.checkComplete()
	c.await("status to say that there is no room", func() bool { return strings.Contains(c.status(), "room") })
	c.start(4)
	c.awaitSettled("kept", 3)
	x.checkComplete()
}

func TestRepairLetsAReadOnlyLeaderWait(t *testing.T) {
	if !inOwnNamespaces(t) {
		return
	}
	d, c := node.MountDisk(t, t.TempDir(), "ext4", diskSize), newBrokers(t, quickRepairs)
	c.add("log.dirs=" + d.Data())
	c.growTo(3)
	c.Run("cluster rebalance --pause")
	x := c.create("letters", "")
	c.growTo(5)
	x.write(0, 100, "on all replicas")
	loseTail := d.Snapshot()
	c.awaitSettled("letters", 3)
	x.write(100, 200, "lost by node 1")
	c.kill(3)
	c.kill(2)
	c.kill(1)
	loseTail()

	c.start(1)
	c.await("node 1 to serve reads", func() bool { return c.partitions("letters")[0].Leader == 1 })
	c.Run("cluster rebalance --resume")
	if x.tryWrite(200, 201, "during the wait", repairTime) == nil {
		t.Error("the partition takes records while its complete replicas are down")
	} else {
		c.await("status to name the way out", func() bool { return strings.Contains(c.status(), "partition elect") })
	}
	c.start(2, 3)
	c.awaitSettled("letters", 3)
	x.checkComplete()
}

func TestNodeWithABadDirectoryUsesTheOthers(t *testing.T) {
	t.Parallel()
	dirs, c := []string{t.TempDir(), t.TempDir(), t.TempDir()}, newBrokers(t, quickRepairs, "cluster.balancer=repair")
	c.growTo(3)
	rebuilt := c.create("rebuilt", "-p 4")
	rebuilt.write(0, 100, "before the failure")
	c.add("log.dirs=" + strings.Join(dirs, ","))
	c.stop(4)
	must(t, os.RemoveAll(dirs[2]))
	must(t, os.WriteFile(dirs[2], nil, 0o600))
	c.start(4)

	created := c.create("created", "-p 8")
	created.write(0, 100, "with a bad directory")
	c.stop(3)
	for _, x := range []*topic{created, rebuilt} {
		c.awaitSettled(x.name, 3) // The third replica can only be on node 4.
		x.checkComplete()
	}
}

// The logs that a node had before its replicas were rebuilt must not take the space that its new replicas need.
func TestReturningNodeRegainsItsShare(t *testing.T) {
	if !inOwnNamespaces(t) {
		return
	}
	c := newBrokers(t, quickRepairs, "log.segment.delete.delay.ms=100")
	dirs := c.addOnSmallDisks(4)
	x := c.create("letters", "-p 24 -c durability=os")
	x.fill(dirs, 57)
	c.stop(4)
	c.awaitSettled("letters", 3)
	c.start(4)
	c.await("node 4 to regain about 18 replicas", func() bool { return c.inSyncOn(4, "letters") >= 15 })
	x.checkComplete()
}
