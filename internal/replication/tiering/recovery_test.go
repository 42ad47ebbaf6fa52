package tiering

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

// A replica loses the record of its remote segments, and is elected either before or after it can look in the store. It must
// not take its first local offset for the log start offset, nor bring deleted records back.
func TestReplicaFindsItsRemoteRangeAgain(t *testing.T) {
	for _, looksAsFollower := range []bool{false, true} {
		withLeader(t, nil, func(f *fixture) {
			victim := f.addFollower()
			f.fill(3)
			f.lead(1, victim)
			f.deleteRecords(1)
			f.fill(3)
			f.evict(6)
			keys := f.keys("")
			f.store.SetFaults(faultystore.Faults{Down: true})
			f.OK(victim.partition.Log().DropRemoteUnless(model.UUID{}))
			victim.restart()
			if looksAsFollower {
				f.store.SetFaults(faultystore.Faults{})
				time.Sleep(time.Minute)
				f.store.SetFaults(faultystore.Faults{Down: true})
			}
			victim.lead(2, f)
			if time.Sleep(time.Minute); victim.partition.AwaitsRemote() == looksAsFollower {
				f.t.Errorf("while the store is down, the replica waits for it: %t", !looksAsFollower)
			}
			f.store.SetFaults(faultystore.Faults{})
			time.Sleep(time.Minute)
			victim.fill(2)
			victim.expectWhole()
			if n := f.countStored(keys); n != len(keys) || victim.partition.Start() != 1 {
				f.t.Errorf("%d of %d objects are left, and the log starts at %d", n, len(keys), victim.partition.Start())
			}
			if epochs, err := victim.partition.Log().Epochs(); err != nil || len(epochs) != 3 || epochs[1] != (commitlog.EpochStart{Epoch: 1, Start: 3}) {
				f.t.Errorf("want the first epoch to end at offset 3: %+v, %v", epochs, err)
			}
		})
	}
}

// Uploads land only after an unclean election has assigned their offsets again. No replica may serve their records. They
// stay for remote.storage.aside.retention.ms, even below the log start offset, and then until every replica has dropped them.
func TestDroppedSegmentsExpire(t *testing.T) {
	withLeader(t, []string{"remote.storage.aside.retention.ms=900000"}, func(f *fixture) {
		stale := f.addFollower()
		f.fill(2)
		f.followers = nil
		f.fill(4)
		f.stop()
		dropped := f.keysIf(func(_ string, s catalog.Segment) bool { return s.Base >= 2 })
		land := f.take(dropped...)
		unclean := stale.leadership(1)
		unclean.UncleanEpoch, unclean.Replicas = 1, []model.NodeID{f.id, stale.id}
		stale.assign(unclean)
		stale.fill(2)
		land()
		time.Sleep(sweepTime)
		stale.evict(4)
		stale.expectReadable()
		stale.expectLogged("are set aside")
		stale.deleteRecords(4)
		if time.Sleep(11 * time.Minute); f.countStored(dropped) != len(dropped) {
			f.t.Errorf("%d of %d dropped objects are left before their time is over", f.countStored(dropped), len(dropped))
		}
		if time.Sleep(3 * time.Minute); f.countStored(dropped) != len(dropped)/2 {
			f.t.Errorf("while a replica is down, the store has %q, want the dropped objects above the log start offset", f.keys(""))
		}
		stale.expectNoRequests("while a replica is down", func() { time.Sleep(5 * time.Minute) })
		fullISR := stale.leadership(1)
		fullISR.UncleanEpoch, fullISR.PartitionEpoch = 1, 1
		stale.assign(fullISR)
		stale.fill(2)
		time.Sleep(time.Minute)
		stale.expectReadable()
		stale.expectStored()
		stale.expectLogged(`reason="DeleteRecords`, `reason="an unclean leader election`)
	})
}
