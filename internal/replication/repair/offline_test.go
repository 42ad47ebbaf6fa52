package repair_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"testing"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/replication/repair"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/test/onedisk"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

const (
	logDir       = onedisk.Path + "/x-0"
	firstSegment = logDir + "/00000000000000000000.log"
)

// fixture is a running node's directory with one compacted partition.
type fixture struct {
	*onedisk.Dir
	t   *testing.T
	mem *vfs.Mem
}

// newFixture's settings take precedence over the topic's own.
func newFixture(t *testing.T, records, keys int, settings ...string) *fixture {
	mem := vfs.NewMem()
	w := &fixture{onedisk.Open(t, mem), t, mem}
	x := w.Create("x", 1, append([]string{"cleanup.policy=compact", "internal.segment.bytes=1000", "durability=os"}, settings...)...)
	for i := range records {
		w.AppendRecord(x[0], record.Record{Timestamp: w.Time.UnixMilli(), Key: fmt.Append(nil, "k", i%keys), Value: fmt.Appendf(nil, "%010d", i)})
	}
	w.Checkpoint()
	return w
}

func (w *fixture) open(disk vfs.FS) *repair.OfflineLog {
	w.t.Helper()
	o, err := repair.OpenOffline(disk, logDir, w.Partitions[0].Config())
	w.OK(err)
	return o
}

func (w *fixture) cleanResources() partition.CleanResources {
	m, err := commitlog.NewOffsetMap(1<<20, 0.9)
	w.OK(err)
	return partition.CleanResources{Map: m}
}

func (w *fixture) read(disk vfs.FS, file string) []byte {
	b, err := vfs.ReadFile(disk, file, 1<<20)
	w.OK(err)
	return b
}

func (w *fixture) overwrite(disk vfs.FS, file string, at int64, text string) {
	f, err := disk.OpenWrite(file)
	w.OK(err)
	_, err = f.WriteAt([]byte(text), at)
	w.OK(errors.Join(err, f.Sync(), f.Close()))
}

// Records above the high watermark are not compacted, and do not replace earlier ones.
func TestCompactOfflineStopsAtHighWatermark(t *testing.T) {
	w := newFixture(t, 100, 7)
	w.OK(w.Data.WriteCheckpoint(datadir.HighWatermarkFile, datadir.Offsets{w.Partitions[0].ID: 50}))
	o := w.open(w.mem.KillClone())
	if sum, _, err := o.Compact(t.Context(), w.Time, w.cleanResources()); err != nil || sum.End > 50 || sum.End < 30 {
		t.Errorf("%+v %v", sum, err)
	}
	w.OK(o.Close())
}

// An interrupted compaction leaves a valid log, and the next run completes it.
func TestInterruptedOfflineCompactionLeavesValidLog(t *testing.T) {
	w := newFixture(t, 200, 100)
	disk, resources, steps := w.mem.KillClone(), w.cleanResources(), 0
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	resources.Pace = func(ctx context.Context, _ int) error {
		if steps++; steps == 30 {
			cancel()
		}
		return ctx.Err()
	}
	o := w.open(disk)
	if _, _, err := o.Compact(ctx, w.Time, resources); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	w.OK(o.Close())
	if r, err := commitlog.Verify(disk, logDir); err != nil || len(r.Problems) > 0 {
		t.Errorf("%v %v", r.Problems, err)
	}
	o = w.open(disk)
	if sum, _, err := o.Compact(t.Context(), w.Time, w.cleanResources()); err != nil || sum.End != 200 {
		t.Errorf("%+v %v", sum, err)
	}
	w.OK(o.Close())
	if r, err := commitlog.Verify(disk, logDir); err != nil || len(r.Problems) > 0 || r.Records != 100 {
		t.Errorf("%+v %v", r, err)
	}
}

func TestOnlyAnUnlockedLogIsOpened(t *testing.T) {
	w := newFixture(t, 1, 1)
	for dir, want := range map[string]error{logDir: vfs.ErrLocked, "/a": repair.ErrNoLog, "/a/x-1": fs.ErrNotExist, "/a/meta.properties": repair.ErrNoLog} {
		if _, err := repair.OpenOffline(w.mem, dir, w.Partitions[0].Config()); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", dir, err, want)
		}
	}
}

func TestRepairTakesOnlyIntactRecords(t *testing.T) {
	w := newFixture(t, 50, 50)
	disk, o := w.openDamaged()
	damaged := disk.KillClone()
	if err := o.RepairFromBackup(t.Context(), w.mem, "/a/x-1"); !errors.Is(err, repair.ErrBadBackup) {
		t.Errorf("from another partition: %v", err)
	}
	if err := o.RepairFromBackup(t.Context(), damaged, logDir); err == nil || !bytes.Equal(w.read(disk, firstSegment), w.read(damaged, firstSegment)) {
		t.Errorf("a backup with the same damage was used: %v", err)
	}
	w.OK(o.RepairFromBackup(t.Context(), w.mem, logDir))
	w.OK(o.Close())
	disk = onedisk.AfterPowerFailure(disk)
	if w.OK(w.open(disk).Close()); !bytes.Equal(w.read(disk, firstSegment), w.read(w.mem, firstSegment)) {
		t.Error("the repaired segment differs from the original")
	}
}

// openDamaged opens a copy of the log whose first record is damaged.
func (w *fixture) openDamaged() (*vfs.Mem, *repair.OfflineLog) {
	disk := w.mem.KillClone()
	w.overwrite(disk, firstSegment, 70, "damage")
	o := w.open(disk)
	w.OK(commitlog.NewScrubber(o.Log()).Scrub(w.t.Context(), commitlog.ScrubOptions{}))
	return disk, o
}

func (w *fixture) copyLog(disk vfs.FS, dir string) {
	files, err := w.mem.ReadDir(logDir)
	w.OK(errors.Join(err, disk.MkdirAll(dir)))
	for _, file := range files {
		f, err := disk.Create(dir + "/" + file.Name)
		w.OK(errors.Join(err, f.Close()))
		w.overwrite(disk, dir+"/"+file.Name, 0, string(w.read(w.mem, logDir+"/"+file.Name)))
	}
}

// A copy has no recovery point, so recovery would take damage in its last segment for a torn write.
func TestLogOutsideItsDataDirectoryIsRepaired(t *testing.T) {
	const dir, lastSegment = "/copy/x-0", "/00000000000000000048.log"
	w := newFixture(t, 50, 7)
	w.copyLog(w.mem, dir)
	w.overwrite(w.mem, dir+lastSegment, 70, "damage")
	o, err := repair.OpenForRepair(w.mem, dir, w.Partitions[0].Config())
	w.OK(err)
	w.OK(commitlog.NewScrubber(o.Log()).Scrub(t.Context(), commitlog.ScrubOptions{}))
	w.OK(errors.Join(o.RepairFromBackup(t.Context(), w.mem, logDir), o.Close()))
	if !bytes.Equal(w.read(w.mem, dir+lastSegment), w.read(w.mem, logDir+lastSegment)) {
		t.Error("the repaired segment differs from the original")
	}
}

// A topic that was deleted and created again has other records at the same offsets.
func TestBackupOfAnotherLogIsRejected(t *testing.T) {
	w := newFixture(t, 50, 7)
	disk, o := w.openDamaged()
	// Each backup is an intact copy of the log, so only its name or its topic ID can speak against it.
	for _, dir := range []string{"/same/x-0", "/recreated/x-0", "/same/x-1"} {
		w.copyLog(disk, dir)
	}
	w.Create("y", 1)
	w.overwrite(disk, "/recreated/x-0/"+datadir.PartitionMetaFile, 0, string(w.read(w.mem, onedisk.Path+"/y-0/"+datadir.PartitionMetaFile)))
	for _, dir := range []string{"/recreated/x-0", "/same/x-1", "/missing/x-0"} {
		if err := o.RepairFromBackup(t.Context(), disk, dir); !errors.Is(err, repair.ErrBadBackup) || len(o.Log().Damaged()) == 0 {
			t.Fatalf("%s: %v", dir, err)
		}
	}
	w.OK(errors.Join(o.RepairFromBackup(t.Context(), disk, "/same/x-0"), o.Close()))
}

func TestBackupMustNotBringBackDeletedKeys(t *testing.T) {
	w := newFixture(t, 50, 7)
	for _, c := range []struct {
		ownRemoved, theirRemoved model.Offset
		isUsable                 bool
	}{{0, 20, false}, {20, 0, false}, {20, 20, true}} {
		backup := w.mem.KillClone()
		b := w.open(backup)
		w.OK(errors.Join(b.Log().SetRemovedEnd(c.theirRemoved), b.Close()))
		_, o := w.openDamaged()
		w.OK(o.Log().SetRemovedEnd(c.ownRemoved))
		if err := o.RepairFromBackup(t.Context(), backup, logDir); (err == nil) != c.isUsable || (len(o.Log().Damaged()) == 0) != c.isUsable {
			t.Errorf("%+v: %v", c, err)
		}
		w.OK(o.Close())
	}
}

func TestRecordsFromABackupAreCompactedAgain(t *testing.T) {
	w := newFixture(t, 50, 7)
	id := w.Partitions[0].ID
	w.OK(w.Data.WriteCheckpoint(datadir.CleanerFile, datadir.Offsets{id: 24}))
	disk, o := w.openDamaged()
	w.OK(errors.Join(o.RepairFromBackup(t.Context(), w.mem, logDir), o.Close()))
	data, err := datadir.OpenAsIs(disk, onedisk.Path)
	w.OK(err)
	if cleaned, err := data.Checkpoint(datadir.CleanerFile); err != nil || cleaned[id] != 0 {
		t.Errorf("the cleaner checkpoint is %v, error %v", cleaned, err)
	}
}
