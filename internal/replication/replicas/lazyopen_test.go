package replicas

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// killedFixture returns a node that was killed. Topic a has grown since its recovery point; topic b has not.
func killedFixture(t *testing.T) (w *fixture, b []model.Partition) {
	mem := vfs.NewMem()
	w = newFixture(t, mem)
	w.start()
	w.create("a", 1)
	w.create("b", 4)
	for i := range int32(4) {
		w.mustAppend("b", i, 100, 3)
		b = append(b, model.Partition{Topic: "b", Index: i})
	}
	w.mustAppend("a", 0, 100, 1)
	w.flush()
	w.ok(w.disks[0].takeRecoveryPoints())
	w.mustAppend("a", 0, 100, 1)
	w.fs = mem.KillClone()
	w.kill()
	return w, b
}

// Startup opens only the logs that have grown since their recovery point. The others are opened on first use, also
// by concurrent callers, none of which sees a partly opened log.
func TestDeferredLogsOpenOnFirstUse(t *testing.T) {
	w, b := killedFixture(t)
	w.start()
	late := w.deferredPartitions()
	slices.SortFunc(late, func(x, y model.Partition) int { return int(x.Index - y.Index) })
	if !slices.Equal(late, b) {
		t.Fatalf("deferred: %v, not %v", late, b)
	}
	if got := w.highWatermark("a", 0); got != 2 {
		t.Errorf("a is committed up to %d, not 2", got)
	}
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for _, p := range b[:3] {
				x, err := w.Partition(p)
				if err != nil {
					t.Errorf("%v: %v", p, err)
					continue
				}
				if s, err := x.State(0); err != nil || s.HighWatermark != 3 {
					t.Errorf("%v is committed up to %d: %v", p, s.HighWatermark, err)
				}
			}
		})
	}
	all.Wait()
	if late := w.deferredPartitions(); !slices.Equal(late, b[3:]) {
		t.Errorf("still deferred: %v", late)
	}
	// Totals opens the remaining logs.
	if n := w.Totals(); n.Partitions != 5 || n.Offline != 0 || n.Segments != 5 {
		t.Errorf("%+v", n)
	}
	if n := w.disks[0].partitionCount.Load(); n != 5 {
		t.Errorf("%d partitions are counted here", n)
	}
}

// A topic that is deleted before its logs were opened leaves nothing behind for a new topic with the same name.
func TestDeferredLogOfDeletedTopic(t *testing.T) {
	w, _ := killedFixture(t)
	w.start()
	w.remove("b")
	w.create("b", 1)
	if got := w.highWatermark("b", 0); got != 0 {
		t.Errorf("a new topic has %d records", got)
	}
	left := 0
	for _, name := range w.files("/a") {
		if l, ok := datadir.ParseLogDir(name); ok && l.Partition.Topic == "b" && l.Kind == datadir.Live {
			left++
		}
	}
	if left != 1 {
		t.Errorf("%d logs of topic b, not 1", left)
	}
}

// A deferred log that cannot be opened goes offline on its own, and one on a disk that has failed meanwhile is not
// served.
func TestDeferredLogThatCannotBeOpened(t *testing.T) {
	w, b := killedFixture(t)
	w.ok(vfs.WriteFile(w.fs, "/a/b-0/"+datadir.PartitionMetaFile, datadir.FormatTopicID(w.id("another"))))
	w.start()
	if _, err := w.Partition(b[0]); !errors.Is(err, ErrMissing) {
		t.Errorf("the log of another topic: %v", err)
	}
	if !slices.ContainsFunc(w.files("/a"), func(name string) bool { return strings.HasSuffix(name, "-stray") }) {
		t.Error("the log of another topic was not renamed to -stray")
	}
	if got := w.highWatermark("b", 1); got != 3 {
		t.Errorf("b-1 is committed up to %d, not 3", got)
	}
	w.disks[0].fail(syscall.EIO)
	if _, err := w.Partition(b[2]); !errors.Is(err, partition.ErrOffline) {
		t.Errorf("on a disk that has failed: %v", err)
	}
	if w.mustPartition("b", 1).Err() == nil {
		t.Error("an open partition on the failed disk is still online")
	}
}
