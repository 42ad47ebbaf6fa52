package simulation

import (
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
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

// The location is taken over while a step waits for the throttle. The rest of that step must not write a start marker,
// because the new owner would delete the records below it.
func TestFormerOwnerWritesNoStartMarker(t *testing.T) {
	//test:slow
	withTiering(t, seeds.One(t), 3, []string{copyRate + "=1"}, func(c *tieredCluster) {
		t, w := c.t, c.addTopic(1)
		c.fill(w, 40)
		owner, err := remote.CurrentOwner(t.Context(), c.store)
		must(t, err, remote.TakeOver(t.Context(), c.store, owner, "restored"), w.deleteRecords(0, 5))
		before := c.store.Keys("")
		time.Sleep(sweepTime)
		must(t, c.alterBroker(c.seeds[0], "", copyRate, "1000000"))
		if time.Sleep(5 * time.Second); !slices.Equal(c.store.Keys(""), before) {
			t.Errorf("the store has %v, and had %v", c.store.Keys(""), before)
		}
	})
}
