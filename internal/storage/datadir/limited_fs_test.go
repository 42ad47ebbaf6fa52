package datadir

import (
	"errors"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// Without preallocation there is no reserve, but a full disk is still detected, and so is new space.
func TestFullDiskIsDetectedWithoutPreallocation(t *testing.T) {
	mem := vfs.NewMem()
	mem.SetLimitedFeatures()
	mem.SetCapacity(64 << 20)
	d := mustOpen(t, mem, Identity{Node: 1})
	if d.ReserveSpent() || d.HasReserve() {
		t.Fatalf("full %v, has a reserve %v", d.ReserveSpent(), d.HasReserve())
	}
	f, err := mem.Create("/data/big")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(make([]byte, 64<<20), 0); !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	if err := d.WriteRecoveryPoints(RecoveryPoints{}, true); !errors.Is(err, syscall.ENOSPC) || !d.ReserveSpent() || d.RestoreReserve() {
		t.Fatalf("%v, full %v", err, d.ReserveSpent())
	}
	if err := f.Truncate(0); err != nil {
		t.Fatal(err)
	}
	if !d.RestoreReserve() || d.ReserveSpent() {
		t.Fatal("still full")
	}
}

// readOnlyFiles denies what the kernel would deny to any user but root.
type readOnlyFiles struct{ vfs.FS }

func (readOnlyFiles) OpenWrite(string) (vfs.File, error) { return nil, syscall.EACCES }

func TestOnlySnapshotsMayBeReadOnly(t *testing.T) {
	for name, want := range map[string]error{"0-0.checkpoint": nil, "0.log": syscall.EACCES} {
		const dir = "/__cluster_metadata-0"
		mem := vfs.NewMem()
		if err := errors.Join(mem.MkdirAll(dir), vfs.WriteFile(mem, dir+"/"+name, nil)); err != nil {
			t.Fatal(err)
		}
		if err := (&Dir{path: "/", fs: readOnlyFiles{mem}}).syncLog(dir); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
	}
}

// If the file system has no working syncfs, SyncAll syncs each file.
func TestSyncAllWithoutSyncFS(t *testing.T) {
	mem := vfs.NewMem()
	mem.SetLimitedFeatures()
	d := mustOpen(t, mem, Identity{Node: 1})
	for i := range int32(20) {
		if err := d.CreateLog(model.Partition{Topic: "t", Index: i}, model.TopicID{7}, false); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.SyncAll(); err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(20) {
		d := mustOpen(t, mem.CrashClone(rand.New(rand.NewPCG(seed, 1))), Identity{Node: 1})
		for i := range int32(20) {
			if id, ok, err := d.TopicID(model.Partition{Topic: "t", Index: i}.String()); id != (model.TopicID{7}) || !ok || err != nil {
				t.Fatalf("seed %d, partition %d: %v %v %v", seed, i, id, ok, err)
			}
		}
	}
}
