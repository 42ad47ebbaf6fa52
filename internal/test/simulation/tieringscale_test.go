package simulation

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// Thousands of replicas with remote records send no request while they are idle, nor when the whole cluster restarts.
func TestThousandsOfIdleReplicasSendNoRequests(t *testing.T) {
	//test:slow
	options := []string{noBackups, "log.retention.check.interval.ms=60000", "remote.log.manager.task.interval.ms=120000"}
	withTiering(t, seeds.One(t), 3, options, func(c *tieredCluster) {
		const partitions = 700
		t, w := c.t, c.addTopic(partitions, "remote.upload.interval.ms=120000")
		must(t, w.produceAll(1))
		time.Sleep(sweepTime + 4*time.Minute)
		if n := scrapeAll(t, c.Cluster).sum("remote_uploaded_segments_total", ""); n != partitions {
			t.Fatalf("%v segments were uploaded", n)
		}
		requests := c.store.Requests()
		time.Sleep(5 * time.Minute)
		must(t, c.powerFailure(), c.Settle())
		if time.Sleep(3 * time.Minute); c.store.Requests() != requests {
			t.Errorf("idle partitions have sent %d requests", c.store.Requests()-requests)
		}
	})
}

// A node starts from one small file per partition, whatever the remote history, and does not wait for the store.
func TestStartDoesNotDependOnTheRemoteHistory(t *testing.T) {
	//test:slow
	withTiering(t, seeds.One(t), 3, nil, func(c *tieredCluster) {
		t, n, w := c.t, c.nodes[0], c.addTopic(1)
		footprint := func(batches int) (files, remoteBytes int) {
			c.fill(w, batches)
			infos, err := n.disk.ReadDir("/data/" + w.topic + "-0")
			content, readErr := vfs.ReadFile(n.disk, "/data/"+w.topic+"-0/"+commitlog.RemoteFile, 1<<20)
			must(t, err, readErr)
			return len(infos), len(content)
		}
		files, size := footprint(30)
		if laterFiles, laterSize := footprint(1500); laterFiles > files+2 || laterSize > size+32 || c.segmentsInStore(w) < 100 {
			t.Errorf("with %d remote segments, the log has %d files and %d bytes of remote state; it had %d and %d", c.segmentsInStore(w), laterFiles, laterSize, files, size)
		}
		c.store.SetFaults(faultystore.Faults{Hang: true})
		must(t, c.powerFailure(), c.Settle(), w.produce(0))
		c.store.SetFaults(faultystore.Faults{})
		c.checkReplicas(w)
	})
}
