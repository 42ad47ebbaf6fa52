package replicas

import (
	"slices"
	"syscall"
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/replication/strays"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

func TestStrayLogsDisplaceNoRecords(t *testing.T) {
	w, mems := trimmerFixture(t, 50, "/a")
	w.start()
	for _, topic := range []string{"live", "x"} {
		w.create(topic, 1, smallSegments)
		w.mustAppend(topic, 0, 90_000, 5)
	}
	w.flush()
	w.assignTo("x", 2)
	u, err := mems["/a"].DiskUsage("/")
	w.ok(err)
	for want, excess := range []int64{400_000, 500_000} {
		mems["/a"].SetCapacity(2 * (u.Used - excess))
		if w.runTrimmers(); w.logStarts("live")[0] != model.Offset(want) {
			t.Errorf("%d bytes above the limit: %d segments deleted, want %d", excess, w.logStarts("live")[0], want)
		}
	}
}

func TestNewReplicasAvoidAnUnusableDirectory(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.optionHooks = []func(*Options){func(o *Options) { o.Unusable = []UnusableDir{{Path: "/b", Err: syscall.EIO}} }}
	w.createOn("added", 2)
	w.startAdding("added")
	w.createOn("x", 1, 2) // This replica is in sync, and its records may be in the unusable directory.
	w.start()
	w.createOn("new", 1)
	w.mustPartition("added", 0)
	w.mustAppend("new", 0, 100, 1)
	if got := w.OfflineReplicas(); !slices.Equal(got, []OfflineReplica{{Partition: partitionX0()}}) {
		t.Errorf("offline replicas: %v", got)
	}
	if got := w.changedDirAssignments(); !slices.Contains(got, controller.Placement{Topic: w.id("x"), Directory: controller.LostDirectory}) {
		t.Errorf("the controller is told %v", got)
	}
}

// A directory that was unusable returns with an older log of a partition that has since moved away and back.
func TestReturningDirectoryDoesNotReplaceANewerLog(t *testing.T) {
	w, _ := tenRecordsFixture(t, new(int64(-1)))
	w.stop()
	w.assignTo("x", 2)
	w.paths = []string{"/b"}
	w.start()
	w.assignTo("x", 1)
	w.mustAppend("x", 0, 100, 3)
	w.flush()
	w.stop()
	w.paths = []string{"/a", "/b"}
	if w.start(); w.mustPartition("x", 0).End() != 3 {
		t.Errorf("the partition is in %v", w.logDirsOf(partitionX0()))
	}
}

// crowdedFixture returns a node with a live log, and a function that leaves its disk nearly full and runs the trimmer. With
// a limit of 98%, the 900 kB of x are more than half of the space above it.
func crowdedFixture(t *testing.T, leaderEnd *int64) (w *fixture, fill func() (hasRoom bool)) {
	w, mems := trimmerFixture(t, 98, "/a")
	w.withLeaderAt(leaderEnd)
	w.start()
	w.create("live", 1, smallSegments)
	w.mustAppend("live", 0, 90_000, 10)
	return w, func() bool {
		u, err := mems["/a"].DiskUsage("/")
		w.ok(err)
		capacity := u.Used + 1000
		mems["/a"].SetCapacity(capacity)
		w.disks[0].incoming.pause(w.disks[0].incoming.all()...)
		w.runTrimmers()
		w.reviewWaitingTargets(t.Context())
		if w.runTrimmers(); w.logStarts("live")[0] > 0 {
			t.Error("live records were deleted")
		}
		u, err = mems["/a"].DiskUsage("/")
		w.ok(err)
		return u.Free >= capacity/100
	}
}

func TestStrayLogsDisplaceNoRecordsOnAFullDisk(t *testing.T) {
	w, fill := crowdedFixture(t, new(int64(-1)))
	w.create("x", 1, smallSegments)
	w.mustAppend("x", 0, 90_000, 10)
	w.flush()
	w.assignTo("x", 2)
	fill()
	w.wantKept(strays.KeptForLeader)
}

// The target has ten records.
func TestWaitingTargetMakesRoomOnlyWithProof(t *testing.T) {
	f := func(name string, highWatermark model.Offset, then func(*fixture), leaderEnd int64, want bool) {
		t.Run(name, func(t *testing.T) {
			w, fill := crowdedFixture(t, &leaderEnd)
			w.createOn("x", 2)
			w.startAdding("x")
			p := w.mustPartition("x", 0)
			w.ok(w.mustPartition("live", 0).Log().Scan(0, func(b record.Batch) error {
				at, err := p.Position()
				w.ok(err)
				return p.Replicate(at, b, partition.LeaderProgress{HighWatermark: highWatermark}, w.now)
			}))
			w.flush()
			then(w)
			if hasRoom, end := fill(), w.mustPartition("x", 0).End(); hasRoom != want || (end == 0) != want {
				t.Errorf("the target ends at %d, and the disk has room: %t", end, hasRoom)
			}
		})
	}
	nothing := func(*fixture) {}
	fetch := func(w *fixture) {
		_, err := w.mustPartition("x", 0).Position()
		w.ok(err)
	}
	restart := func(w *fixture) {
		w.stop()
		w.start()
	}
	newEpoch := func(w *fixture) { w.changePartition("x", func(m *wire.PartitionChangeRecord) { m.Leader = 2 }) }
	f("behind", 20, fetch, -1, true)
	f("paused at its last batch", 10, nothing, -1, true)
	f("about to join the ISR", 10, fetch, 10, false)
	f("after a restart", 20, restart, 20, true)
	f("in a new epoch", 20, newEpoch, 20, true)
	f("leader unreachable", 20, newEpoch, -1, false)
	f("leader lacks records", 20, restart, 9, false)
}

// The partition is older than the replica, whose directory the killed process had not synced yet.
func TestTargetOfAMoveIsSyncedAfterAKill(t *testing.T) {
	mem := vfs.NewMem()
	w := newFixture(t, mem)
	w.createOn("x", 2)
	w.start()
	w.kill()
	w.startAdding("x")
	d, err := datadir.OpenAsIs(mem, "/a")
	w.ok(err)
	w.ok(d.CreateLog(partitionX0(), w.id("x"), false))
	w.ok(d.Close())
	w.fs = vfs.NewFaulty(mem, vfs.FailAt(vfs.OpSyncFS, "*", 1, syscall.EIO)) // A syncfs would wait for unrelated data.
	w.start()
	label, err := vfs.ReadFile(mem.DurableClone(func(string) bool { return true }), "/a/x-0/"+datadir.PartitionMetaFile, 1<<10)
	if len(label) == 0 {
		t.Errorf("a power failure would lose the topic id: %v", err)
	}
}
