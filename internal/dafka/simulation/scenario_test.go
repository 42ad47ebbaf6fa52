package simulation

import (
	"fmt"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

// These tests fix the order of the faults, to check what random seeds rarely reach or must allow.

const shortRetention = 5 * time.Minute

// newScenario returns a mesh without random faults. It has a bridge, a consumer, a durable producer, and a store for each retention.
func newScenario(t *testing.T, retentions ...time.Duration) (*simulation, *producer, *consumer) {
	w := newMesh(t, seeds.One(t), map[string]int{})
	w.faultsStopped, w.minAcks, w.publisher = true, 1, &publisher{}
	for _, retention := range retentions {
		w.retention = max(w.retention, retention)
		w.addStore(retention)
	}
	w.addBridge()
	w.runQuietly(2 * time.Second)
	p := w.addDurableProducer()
	c := w.addConsumer(rfc46.Earliest, p.Subject)
	w.rebootOften(p, 3)
	return w, p, c
}

func TestStoreThatLagsByManyEpochsCausesNoDuplicate(t *testing.T) {
	w, p, c := newScenario(t, 0, 0)
	current, lagging := w.stores[0], w.stores[1]
	lagging.disk.SetCapacity(1)
	w.rebootOften(p, 2*manyEpochs)
	current.stop()
	c.restart()
	w.runQuietly(3 * headInterval)
	w.stopFaults()
	w.await(w.checkRecords)
	if w.events["duplicate"]+w.events["branch for the bridge"] > 0 {
		t.Error(w.events)
	}
}

func TestLossOfOldRecordsRepeatsFewOthersOnce(t *testing.T) {
	w, p, c := newScenario(t, 0)
	w.rebootOften(p, 4*manyEpochs)
	w.stores[0].deleteSegment(3)
	w.runQuietly(5 * time.Minute)
	repeated := w.events["duplicate"]
	c.restart()
	w.runQuietly(3 * headInterval)
	w.rebootOften(p, manyEpochs)
	c.restart()
	w.await(w.checkRecords)
	if repeated == 0 || repeated > len(c.got)/10 || w.events["duplicate"] > repeated {
		t.Errorf("of %d records, %d are repeated at first, and %d in all", len(c.got), repeated, w.events["duplicate"])
	}
}

func TestConsumerPassesDeletedRecordsWhileAStoreIsDown(t *testing.T) {
	w, p, _ := newScenario(t, shortRetention, 0)
	w.runQuietly(2 * shortRetention)
	w.stores[1].stop()
	early := w.addConsumer(rfc46.Earliest, p.Subject)
	w.runQuietly(time.Minute)
	p.publish()
	w.runQuietly(time.Second)
	w.stores[0].stop()
	w.stores[0].start()
	late := w.addConsumer(rfc46.Earliest, p.Subject)
	if w.runQuietly(headInterval); len(early.got) != 1 || len(late.got) != 1 {
		t.Errorf("the consumers have %v and %v", early.got, late.got)
	}
}

// No reachable store has the producer's earlier records, which precede the subscription.
func TestNewConsumerDoesNotWaitForOldRecordsOfARestartedProducer(t *testing.T) {
	for _, reboots := range []bool{false, true} {
		w, p, _ := newScenario(t, shortRetention, shortRetention)
		w.runQuietly(2 * shortRetention)
		p.exit()
		w.runQuietly(time.Second)
		c := w.addConsumer(rfc46.Latest, p.Subject)
		if w.runQuietly(time.Second); reboots {
			p.reboot()
		} else {
			w.stores[1].stop()
			p.start()
		}
		p.publish()
		if w.runQuietly(4 * time.Second); len(c.got) != 1 || len(c.skipped) > 0 {
			t.Errorf("reboots %t: the consumer has %v, and skips %v", reboots, c.got, c.skipped)
		}
	}
}

func TestEmptiedStoreAcknowledgesNoOtherBranch(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		w, p, _ := newScenario(t, shortRetention)
		snapshot := p.disk.KillClone()
		w.rebootOften(p, 2)
		if w.runQuietly(2 * shortRetention); restarts {
			w.stores[0].stop()
			w.stores[0].start()
		}
		w.setBridge(false)
		p.crash()
		p.disk, p.isRolledBack, w.confirmsNothing = snapshot, true, true
		p.reboot()
		for range 20 {
			p.publish()
		}
		w.runQuietly(headInterval)
		w.stopFaults()
		w.await(w.checkRecords)
	}
}

// Only the archive has the new branch at the numbers that the other store has deleted, and it is down when the consumer returns.
func TestRetentionDeletesNoOtherBranch(t *testing.T) {
	for _, hasOldBranch := range []bool{false, true} {
		t.Run(fmt.Sprint("has the old branch: ", hasOldBranch), func(t *testing.T) {
			w, p, c := newScenario(t, shortRetention, 0)
			short, archive, snapshot := w.stores[0], w.stores[1], p.disk.KillClone()
			w.confirmsNothing = true
			if archive.stop(); !hasOldBranch {
				c.stop()
				w.setBridge(false)
			}
			w.rebootOften(p, 2)
			w.runQuietly(2 * shortRetention)
			short.stop()
			c.stop()
			w.setBridge(false)

			p.crash()
			archive.start()
			p.disk, p.isRolledBack = snapshot, true
			w.rebootOften(p, 8)
			short.start()
			w.runQuietly(headInterval)
			archive.stop()
			c.start()
			w.setBridge(true)
			w.runQuietly(time.Minute)
			archive.start()
			w.runQuietly(time.Minute)
			w.must(w.checkRecords())
		})
	}
}

// The bridge has deleted its branch of ten records. The store has the other one, whose epoch began earlier by the producer's clock.
func TestBridgeGetsAnotherBranchAtDeletedOffsets(t *testing.T) {
	for _, inStore := range []int{4, 9, 10, 15} {
		w, p, c := newScenario(t, 0)
		snapshot, clock := p.disk.KillClone(), p.clock
		publishAfterReboot := func(n int) {
			p.reboot()
			for range n {
				p.publish()
			}
			w.runQuietly(headInterval)
			p.crash()
		}
		w.confirmsNothing = true
		c.stop()
		w.stores[0].stop()
		p.clock = func() time.Time { return clock().AddDate(1, 0, 0) }
		publishAfterReboot(10)
		had := len(w.bridge.got)
		w.setBridge(false)
		w.stores[0].start()
		p.disk, p.isRolledBack, p.clock = snapshot, true, clock
		publishAfterReboot(inStore)
		w.setBridge(true)
		w.runQuietly(3 * headInterval)
		for _, r := range w.intactRecords() {
			w.must(w.bridge.check(r))
		}
		if len(w.bridge.got) != len(w.published) || had != len(w.published)-inStore {
			t.Errorf("of %d records, the bridge has %d at first, and then %d", len(w.published), had, len(w.bridge.got))
		}
	}
}

// A position keeps only a sample of the epochs, so the records of the others must not count as missing.
func TestRestartAfterManyEpochsCausesNoDuplicate(t *testing.T) {
	w, p, c := newScenario(t, 0)
	w.rebootOften(p, manyEpochs)
	c.restart()
	w.setBridge(true)
	w.runQuietly(3 * headInterval)
	if w.must(w.checkRecords()); w.events["duplicate"]+w.events["branch for the bridge"] > 0 {
		t.Errorf("of %d records: %v", len(w.published), w.events)
	}
}
