package commitlog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/internal/storage/device"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// FinishAll takes recovery points for many logs without syncing single files, and everything that they cover
// survives a crash.
func TestBulkRecoveryPointsSurviveCrash(t *testing.T) {
	mem, alone := vfs.NewMem(), 0
	fs := vfs.NewFaulty(mem, func(o vfs.Op) error {
		if o.Kind == vfs.OpSync || o.Kind == vfs.OpSyncDir {
			alone++
		}
		return nil
	})
	const logs = 20
	dir := func(i int) string { return fmt.Sprint("/", i) }
	var pendingPoints []*PendingRecoveryPoint
	for i := range logs {
		if err := mem.MkdirAll(dir(i)); err != nil {
			t.Fatal(err)
		}
		l, err := Open(fs, dir(i), Options{})
		if err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, makeBatch(3, 10, 1, 1), 7)
		m, err := l.BeginRecoveryPoint(frozen(dir(i)))
		if err != nil {
			t.Fatal(err)
		}
		pendingPoints = append(pendingPoints, m)
	}
	// Meanwhile a newer epoch checkpoint is written for the first log, and the second log gains an epoch.
	first, second, syncs := pendingPoints[0].log, pendingPoints[1].log, 0
	points, errs := FinishAll(pendingPoints, &device.Pacer{}, func() error {
		if syncs++; syncs == 1 {
			mustAppend(t, second, makeBatch(3, 10, 1, 1), 8)
			return errors.Join(first.AssignEpoch(9, 3), mem.SyncFS("/"))
		}
		return mem.SyncFS("/")
	})
	if err := errors.Join(errs...); err != nil || syncs != 2 {
		t.Fatal(syncs, err)
	}
	if alone != 2 { // The two syncs are for the first log's epoch checkpoint and its directory entry.
		t.Errorf("%d files were synced individually", alone)
	}
	if !second.epochs.mu.unflushed {
		t.Error("an epoch that was added later counts as written")
	}
	crashed := mem.CrashClone(rand.New(rand.NewPCG(seeds.One(t), 1)))
	for i, rp := range points {
		l, err := Open(crashed, dir(i), Options{RecoveryPoint: rp, Events: func(e Event) {
			if i != 1 {
				t.Errorf("%s: %s", e.Dir, e.Kind)
			}
		}})
		if err != nil {
			t.Fatal(err)
		}
		want := []EpochStart{{7, 0}}
		if i == 0 {
			want = append(want, EpochStart{9, 3})
		}
		if got, err := l.Epochs(); err != nil || !slices.Equal(got[:len(want)], want) {
			t.Errorf("%s: epochs %v, %v", dir(i), got, err)
		}
		if _, b, _, err := l.LatestSnapshot(rp.Offset); string(b) != dir(i) || err != nil {
			t.Errorf("%s: snapshot %q, %v", dir(i), b, err)
		}
	}
}

// If the shared sync fails, no recovery point is returned, and the logs stay online.
func TestFailedSharedSyncReturnsNoRecoveryPoint(t *testing.T) {
	for failing := 1; failing <= 2; failing++ {
		l := mustOpen(t, vfs.NewMem(), Options{})
		mustAppend(t, l, makeBatch(3, 10, 1, 1), 7)
		m, err := l.BeginRecoveryPoint(frozen("x"))
		if err != nil {
			t.Fatal(err)
		}
		syncs, broken := 0, errors.New("broken")
		if _, errs := FinishAll([]*PendingRecoveryPoint{m}, &device.Pacer{}, func() error {
			if syncs++; syncs == failing {
				return broken
			}
			return nil
		}); !errors.Is(errs[0], broken) {
			t.Errorf("sync %d: %v", failing, errs[0])
		}
		if _, err := l.Checkpoint(nil); err != nil || l.epochs.mu.unflushed {
			t.Errorf("sync %d: no recovery point afterwards: %v", failing, err)
		}
		if err := l.Close(); err != nil { // Waits for pending recovery points.
			t.Error(err)
		}
	}
}
