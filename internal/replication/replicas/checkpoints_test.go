package replicas

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// The high watermark checkpoint examines only some partitions. The file must be the same as if all had been
// examined.
func TestIncrementalHighWatermarkCheckpointEqualsFull(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.paths = []string{"/a", "/b"}
	w.start()
	step := func(name string, do func()) {
		t.Helper()
		do()
		for i, d := range w.disks {
			want := datadir.Offsets{}
			d.each(func(x *replica) {
				s, _ := x.State(model.NoEpoch)
				want[x.ID] = s.HighWatermark
			})
			w.ok(d.checkpoints.WriteHighWatermarks())
			got, err := w.dirs[i].Checkpoint(datadir.HighWatermarkFile)
			w.ok(err)
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s, disk %d: %s", name, i, diff)
			}
		}
	}
	append := func(times int) func() { return func() { w.mustAppend("x", 0, 10, times) } }
	step("made", func() { w.create("x", 4) })
	step("appended", append(2))
	step("synced", w.flush)
	step("recovery point", w.takeRecoveryPoints)
	step("appended after a recovery point", append(1))
	step("recovery point above the high watermark", w.takeRecoveryPoints)
	step("synced after a recovery point", w.flush)
	step("another", func() { w.create("y", 2, "durability=os") })
	step("committed at once", func() { w.mustAppend("y", 1, 10, 3) })
	step("moved", func() {
		to := w.dirs[0]
		if w.mustPartition("x", 0).Disk() == w.disks[0] {
			to = w.dirs[1]
		}
		w.ok(w.Move(model.Partition{Topic: "x"}, to.Path()))
		w.runAllMoves(t.Context())
	})
	step("appended where it is", func() { append(1)(); w.flush() })
	step("deleted", func() { w.remove("x") })
	step("made again", func() { w.create("x", 1) })
}

// A rebuild takes a replica's partition out of the table before it drops the recovery point, which may not be stored yet.
func TestRecoveryPointIsStoredWhileItsReplicaIsOffline(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.start()
	w.create("x", 1)
	w.mustAppend("x", 0, 100, 3)
	x := w.lookup(model.Partition{Topic: "x"})
	w.ok(x.disk.recoveryPoints.Take(x.Partition)[0])
	w.Replicas.put(x.ID, &replica{id: x.id, disk: x.disk, err: partition.ErrOffline})
	defer w.Replicas.put(x.ID, x)
	w.ok(x.disk.recoveryPoints.Write(false))
	if got := x.disk.recoveryPoints.Written(x.ID).Offset; got != 3 {
		t.Errorf("the stored recovery point is %d, want 3", got)
	}
}
