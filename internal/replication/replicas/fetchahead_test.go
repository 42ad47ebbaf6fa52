package replicas

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// A follower receives the next records while it syncs, unless its leader would take the fetch for an acknowledgement. Either
// way, a record is committed when the slowest follower has synced it: not before, and without waiting for another fetch.
func TestFollowerFetchesAheadOfItsDisk(t *testing.T) {
	const sync = 20 * time.Millisecond // On node 3, which has the slowest disk.
	withCluster(t, 3, func(c *testCluster) {
		c.create("x", 2, nil)
		c.awaitConvergence("x", 10*time.Second)
		c.syncDelay.Store(int64(sync / 2))
		for index, received := range []model.Offset{2, 1} {
			time.Sleep(time.Second)
			leader, follower := c.mustPartition(model.NodeID(index+1), "x", int32(index)), c.mustPartition(3, "x", int32(index))
			for range 2 {
				c.append("x", int32(index), "a")
				synctest.Wait()
			}
			if follower.End() != received {
				t.Errorf("x-%d: the follower received %d records during its first sync, want %d", index, follower.End(), received)
			}
			time.Sleep(sync * 3 / 4)
			for synced := range model.Offset(3) {
				if s, _ := leader.State(model.NoEpoch); s.HighWatermark != synced || follower.Log().SyncedEnd() != synced {
					t.Errorf("x-%d: high watermark %d, synced %d, want %d", index, s.HighWatermark, follower.Log().SyncedEnd(), synced)
				}
				time.Sleep(sync)
			}
		}
	})
}

// Records that were appended with durability=os are synced when the topic changes to fsync, although no append follows.
func TestChangeToFsyncSyncsTheLog(t *testing.T) {
	w := newJournalFixture(t)
	w.create("y", 1, "durability=os")
	w.mustAppend("y", 0, 100, 1)
	y := w.mustPartition("y", 0)
	y.Configure(w.mustPartition("x", 0).Config())
	if w.flush(); y.Log().SyncedEnd() != 1 {
		t.Error("the record was not synced")
	}
}
