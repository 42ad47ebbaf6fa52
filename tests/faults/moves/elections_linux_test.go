//go:build integration

package moves

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// rareCheckpoints keeps the high watermark on the disks stale, as it is for a few seconds by default.
const rareCheckpoints = "replica.high.watermark.checkpoint.interval.ms=3600000"

// In a copy of a compacted log, a leader epoch starts later than it did on the leader. A stale replica must not win
// the election because of that.
func TestMovedCompactedReplicasOutrankAStaleOne(t *testing.T) {
	t.Parallel()
	c := newBrokers(t, "cluster.balancer=off", "log.cleaner.backoff.ms=50", rareCheckpoints)
	c.growTo(5)
	x := c.create("keyed", "-c cleanup.policy=compact -c min.cleanable.dirty.ratio=0 -c segment.ms=100")
	c.Run("partition move keyed -p 0:2,1,3 --yes")
	x.write(0, 100, "in the first leader epoch")
	c.Run("partition move keyed -p 0:1,2,3 --yes")
	x.write(100, 200, "stale")
	x.write(200, 300, "stale") // With this batch, node 3 learns that the previous one is committed.
	c.stop(3)
	x.write(100, 300, "latest")
	c.await("compaction", func() bool {
		return !slices.ContainsFunc(x.read(), func(r *kgo.Record) bool { return string(r.Value) == "stale" })
	})

	c.Run("partition move keyed -p 0:4,5,3 --yes")
	c.Kill(4)
	c.kill(5)
	c.awaitListed(4, false)
	c.start(3, 4, 5)
	c.awaitSettled("keyed", 3)
	x.checkComplete()
}

// A Btrfs snapshot has the inodes, birth times and mount of its origin, so it resembles a node that was only killed.
func TestNodeRolledBackToASnapshotDoesNotLead(t *testing.T) {
	if !inOwnNamespaces(t) {
		return
	}
	d, c := node.MountDisk(t, t.TempDir(), "btrfs", diskSize), newBrokers(t)
	node.RunTool(t, "btrfs", "subvolume", "create", d.Data())
	c.add("log.dirs="+d.Data(), "metadata.log.dir="+t.TempDir())
	c.growTo(3)
	x := c.create("letters", "")

	// A node that really was only killed brings the partition back without node 2.
	c.stop(3)
	c.stop(2)
	c.kill(1)
	c.start(1, 3)
	x.write(0, 100, "in the snapshot")
	c.start(2)
	c.awaitSettled("letters", 3)

	snapshot := filepath.Join(d.Dir, "snapshot")
	node.RunTool(t, "btrfs", "subvolume", "snapshot", d.Data(), snapshot)
	c.stop(3)
	x.write(100, 200, "after the snapshot")
	c.stop(1)
	c.stop(2)
	node.RunTool(t, "btrfs", "subvolume", "delete", d.Data())
	must(t, os.Rename(snapshot, d.Data()))
	c.start(1, 3)
	if x.tryWrite(200, 201, "after the rollback", 6*time.Second) == nil { // That outlasts an election's brief waits.
		t.Error("the partition takes records while its only complete replica is down")
	}
	c.start(2)
	c.awaitSettled("letters", 3)
	x.checkComplete()
}
