package simulation

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

const copyRate = "remote.log.manager.copy.max.bytes.per.second"

// Every node's only worker waits for an upload. A new partition must still record that it is empty, or it would need the
// store after the next restart.
func TestUploadBacklogDoesNotTakeNewPartitionsOffline(t *testing.T) {
	withTiering(t, seeds.One(t), 3, []string{copyRate + "=1", "remote.log.manager.copier.thread.pool.size=1"}, func(c *tieredCluster) {
		c.fill(c.addTopic(3), 30)
		w := c.addTopic(1)
		time.Sleep(time.Second)
		c.store.SetFaults(faultystore.Faults{Down: true})
		must(c.t, stopAll(c.nodes, stop), c.startAll(0, c.nodes...), w.produce(0))
	})
}
