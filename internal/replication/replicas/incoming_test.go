package replicas

import (
	"slices"
	"syscall"
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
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
