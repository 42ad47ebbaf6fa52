package replicas

import (
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/test/iocount"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// keep deletes a topic that the controller keeps, and returns its id.
func (w *fixture) keep(name string) model.TopicID {
	t := w.tracker.Image().Topic(name)
	records, err := w.tracker.Image().KeepRecords(t, w.now, w.now)
	w.ok(err)
	w.apply(append(records, metadata.Record{Message: &wire.RemoveTopicRecord{TopicID: t.ID}})...)
	return t.ID
}

func (w *fixture) undelete(id model.TopicID) {
	k := w.tracker.Image().KeptTopic(id)
	successor, err := model.NewUUID(w.random)
	w.ok(err)
	records, err := k.RecordsAs(k.Name, successor)
	w.ok(err)
	w.apply(append(records, w.tracker.Image().SuccessionRecords(metadata.Origin{ID: id, Partitions: int32(k.Partitions)}, successor)...)...)
}

// The power fails at any step of a deletion, of another topic's use of the name, or of the undelete.
func TestUndeleteSurvivesPowerFailures(t *testing.T) {
	mem := vfs.NewMem()
	w, check, _, _ := strayFixture(t, mem)
	cuts := w.powerCuts(mem, func() {
		w.start()
		x, compacted := w.keep("x"), w.keep("compacted")
		w.create("x", 1)
		w.mustAppend("x", 0, 100, 9)
		w.flush()
		w.takeRecoveryPoints()
		w.keep("x")
		w.undelete(x)
		w.undelete(compacted)
	})
	check(w)
	for i, cut := range cuts {
		w.kill()
		w.fs = cut
		w.start()
		if check(w); t.Failed() {
			t.Fatalf("cut %d of %d", i, len(cuts))
		}
	}
}

// A script has deleted many topics, and the disk is slow. Other changes, which also rewrite the checkpoints, go first.
func TestUndeleteOvertakesOtherDeletions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, proceed := vfs.NewMem(), make(chan struct{})
		w, check, _, _ := strayFixture(t, mem)
		w.releasesLate, w.fs = true, vfs.NewFaulty(mem, func(op vfs.Op) error {
			if op.Kind == vfs.OpCreate && strings.HasPrefix(op.Path, "/a/slow-") && strings.Contains(op.Path, datadir.StrayFile) {
				<-proceed
			}
			return nil
		})
		w.start()
		w.create("slow", strayWorkers)
		w.keep("slow")
		synctest.Wait()
		x, compacted := w.keep("x"), w.keep("compacted")
		w.create("x", 1)
		w.ok(w.disks[0].checkpoints.SetCleanedOffset(w.mustPartition("x", 0), 1))
		w.keep("x")
		w.undelete(x)
		w.undelete(compacted)
		close(proceed)
		w.awaitReleases()
		if check(w); w.CleanedEnd(model.Partition{Topic: "compacted"}) == 0 {
			t.Error("the log has lost its cleaner checkpoint")
		}
	})
}

// After a clean shutdown the controller trusts the node's logs, so those of kept topics must be durable too.
func TestKeptLogsAreSynced(t *testing.T) {
	for _, whileDown := range []bool{false, true} {
		mem := vfs.NewMem()
		w := newFixture(t, mem)
		w.start()
		w.create("x", 1, "durability=os")
		if w.mustAppend("x", 0, 100, 10); whileDown {
			w.kill()
		}
		id := w.keep("x")
		if whileDown {
			w.start()
		}
		w.stop()
		w.fs = mem.DurableClone(func(string) bool { return true })
		w.start()
		if w.undelete(id); w.highWatermark("x", 0) != 10 {
			t.Errorf("deleted while down: %v; %d records are left", whileDown, w.highWatermark("x", 0))
		}
	}
}

// The partition must neither start empty, nor hold up snapshots of the metadata.
func TestAdoptionIsRetriedAfterAShortage(t *testing.T) {
	var isShort atomic.Bool
	w := newFixture(t, vfs.NewFaulty(vfs.NewMem(), func(op vfs.Op) error {
		if isShort.Load() && op.Kind == vfs.OpRename {
			return syscall.ENOMEM
		}
		return nil
	}))
	w.start()
	w.create("x", 1)
	w.mustAppend("x", 0, 100, 10)
	w.flush()
	id := w.keep("x")
	isShort.Store(true)
	w.undelete(id)
	if _, err := w.Partition(model.Partition{Topic: "x"}); err == nil || !w.AllCreated() {
		t.Fatalf("error %v, all created: %v", err, w.AllCreated())
	}
	w.strays.Review(t.Context())
	isShort.Store(false)
	if w.ok(w.disks[0].recoverFromFullDisk()); w.highWatermark("x", 0) != 10 {
		t.Errorf("%d records are left", w.highWatermark("x", 0))
	}
}

func TestUndeleteDoesNotRecoverTheLatestWrites(t *testing.T) {
	var count iocount.Counter
	mem := vfs.NewMem()
	w := newFixture(t, mem)
	w.start()
	w.create("x", 1, "durability=os")
	w.mustAppend("x", 0, 5000, 200)
	id := w.keep("x")
	w.stop()
	w.fs = count.Wrap(mem.DurableClone(func(string) bool { return true }))
	w.start()
	if c := count.Measure(func() { w.undelete(id) }); c.SegmentBytes > 100_000 || w.highWatermark("x", 0) != 200 {
		t.Errorf("read %d bytes, and has %d records", c.SegmentBytes, w.highWatermark("x", 0))
	}
}
