package disk_test

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/replication/repair"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/internal/test/onedisk"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

const smallAppend, largeAppend = 100, 256 << 10

type fixture struct {
	*onedisk.Dir
	t   *testing.T
	mem *vfs.Mem
}

func newFixture(t *testing.T, partitions int32) (*fixture, []*partition.Partition) {
	mem := vfs.NewMem()
	w := &fixture{onedisk.Open(t, mem), t, mem}
	return w, w.Create("x", partitions)
}

// pass lets time pass, and then runs the writeback.
func (w *fixture) pass(d time.Duration) {
	w.Time = w.Time.Add(d)
	w.Disk.WriteBack(w.t.Context(), w.Now)
}

func (w *fixture) journaledLogs() int {
	c, err := w.Data.ReadJournal()
	w.OK(errors.Join(err, c.Damage))
	return len(c.Entries)
}

func (w *fixture) journalSizes() (sizes []int64) {
	files, err := w.mem.ReadDir(onedisk.Path)
	w.OK(err)
	for _, f := range files {
		if info, err := w.mem.Stat(onedisk.Path + "/" + f.Name); err == nil && strings.HasPrefix(f.Name, "barnabas-journal") {
			sizes = append(sizes, info.Size)
		}
	}
	return sizes
}

// acknowledged returns 0 for a partition that is offline.
func acknowledged(p *partition.Partition) model.Offset {
	s, _ := p.State(model.NoEpoch)
	return max(s.HighWatermark, 0)
}

// expectDurable checks that each partition has acknowledged its records, and that they survive a power failure.
func (w *fixture) expectDurable(records model.Offset) {
	w.t.Helper()
	left := onedisk.AfterPowerFailure(w.mem)
	for _, p := range w.Partitions {
		recovered, err := repair.OpenOffline(left, p.Log().Dir(), p.Config())
		w.OK(err)
		if acknowledged(p) != records || recovered.End() != records {
			w.t.Fatalf("%s has acknowledged %d of %d records, and %d survive", p.ID, acknowledged(p), records, recovered.End())
		}
		w.OK(recovered.Close())
	}
}

// Each way to sync is taken: the journal, a lane, and without a journal one file, several files, or the file system.
func TestAcknowledgedRecordsSurviveAPowerFailure(t *testing.T) {
	for _, hasJournal := range []bool{true, false} {
		for _, c := range []struct{ logs, bytes int }{{1, smallAppend}, {3, smallAppend}, {iosched.SyncFSLogs, smallAppend}, {3, largeAppend}} {
			w, x := newFixture(t, int32(c.logs))
			w.Disk.SetJournalIncomplete(!hasJournal)
			for records := range model.Offset(2) {
				if w.Append(c.bytes, x...); acknowledged(x[0]) != records {
					t.Fatal("a record is acknowledged before its sync")
				}
				w.Disk.Flush()
			}
			w.expectDurable(2)
			if w.pass(time.Minute); w.journaledLogs() > 0 {
				t.Error("the journal has entries after a minute")
			}
			w.expectDurable(2)
		}
	}
}

func TestFailedSyncAcknowledgesNothing(t *testing.T) {
	for _, hasJournal := range []bool{true, false} {
		for _, bytes := range []int{smallAppend, largeAppend} {
			w, x := newFixture(t, 1)
			w.Disk.SetJournalIncomplete(!hasJournal)
			w.pass(0)
			w.Append(bytes, x...)
			w.Fault = func(o vfs.Op) error {
				if o.Durable() {
					return syscall.EIO
				}
				return nil
			}
			ended := w.Disk.NextFlush()
			if w.Disk.Flush(); acknowledged(x[0]) > 0 || x[0].Err() == nil {
				t.Errorf("journal %t, %d bytes: %d records are acknowledged, error %v", hasJournal, bytes, acknowledged(x[0]), x[0].Err())
			}
			if !isClosed(ended) {
				t.Error("the waiters were not notified")
			}
		}
	}
}

// The owner must learn of the error too, because a later sync of a single file may succeed without having written anything.
func TestFailedSyncOfTheFileSystemAcknowledgesNothing(t *testing.T) {
	w, x := newFixture(t, iosched.SyncFSLogs)
	w.Disk.SetJournalIncomplete(true)
	w.Append(smallAppend, x...)
	var checked error
	w.Fault, w.Checked = vfs.FailAt(vfs.OpSyncFS, "", 1, vfs.ErrWriteback), func(err error) { checked = err }
	if w.Disk.Flush(); !errors.Is(checked, syscall.EIO) {
		t.Errorf("the owner was asked to check %v", checked)
	}
	for _, p := range x {
		if p.Log().SyncedEnd() > 0 || p.Err() == nil {
			t.Fatalf("%s is synced up to %d, error %v", p.ID, p.Log().SyncedEnd(), p.Err())
		}
	}
}

// A sync that follows a failed one may falsely succeed.
func TestFailedDiskAcknowledgesNothing(t *testing.T) {
	w, x := newFixture(t, 1)
	w.Append(smallAppend, x...)
	w.Failed = syscall.EIO
	if w.Disk.Flush(); acknowledged(x[0]) > 0 {
		t.Error("the record is acknowledged")
	}
}

func TestReplicaOutsideTheISRIsSyncedAsCatchUp(t *testing.T) {
	w, x := newFixture(t, 1)
	w.Append(largeAppend, x...)
	x[0].Assign(isr.Assignment{Leader: 2, Epoch: 1, PartitionEpoch: 1, ISR: []model.NodeID{2}, Replicas: []model.NodeID{1, 2}})
	w.Disk.Flush()
	if s := w.Device.Stats(); s[iosched.CatchUp].Bytes < largeAppend || s[iosched.Bulk].Bytes > 0 || x[0].Log().SyncedEnd() != 1 {
		t.Errorf("synced up to %d with %+v", x[0].Log().SyncedEnd(), s)
	}
}

// From a node's first append on, a group costs one write and one sync, and does not extend a file.
func TestGroupCostsOneWrite(t *testing.T) {
	w, x := newFixture(t, 100)
	for _, logs := range []int{1, 6, 100} {
		w.pass(0)
		w.Append(smallAppend, x[:logs]...)
		sizes := w.journalSizes()
		var ops []vfs.OpKind
		w.Fault = func(o vfs.Op) error {
			if o.Kind == vfs.OpWrite || o.Durable() {
				ops = append(ops, o.Kind)
			}
			return nil
		}
		w.Disk.Flush()
		if w.Fault = nil; !slices.Equal(ops, []vfs.OpKind{vfs.OpWrite, vfs.OpSync}) || !slices.Equal(w.journalSizes(), sizes) {
			t.Errorf("%d logs: %v, and the journal grew from %d to %d bytes", logs, ops, sizes, w.journalSizes())
		}
	}
}

// A large append is synced in its own file, unless that would write much journaled data too. The writeback limits that data.
func TestLargeAppends(t *testing.T) {
	w, x := newFixture(t, 2)
	for range iosched.WritebackBytes / largeAppend * 2 {
		w.Append(largeAppend/2, x[0])
		w.Disk.Flush()
	}
	w.Append(largeAppend, x...)
	if w.Disk.Flush(); x[0].Log().UnsyncedBytes() < iosched.WritebackBytes || x[1].Log().UnsyncedBytes() != 0 {
		t.Errorf("%d and %d bytes rely on the journal", x[0].Log().UnsyncedBytes(), x[1].Log().UnsyncedBytes())
	}
	if w.pass(0); x[0].Log().UnsyncedBytes() != 0 {
		t.Errorf("the writeback left %d bytes", x[0].Log().UnsyncedBytes())
	}
}

// Catch-up and flush.ms repeat their requests while the flusher is busy. A second sync would have no new bytes, and so
// would write the large append as live I/O.
func TestPartitionQueuedTwiceIsSyncedOnce(t *testing.T) {
	w, x := newFixture(t, 1)
	w.Append(largeAppend, x[0])
	w.Disk.Queue(x[0])
	w.Disk.Flush()
	if paced := w.Device.Stats()[iosched.Bulk].Bytes; paced < largeAppend || w.journaledLogs() > 0 {
		t.Errorf("%d bytes were written in turns, and %d logs are in the journal", paced, w.journaledLogs())
	}
}

// The lock of the recovery points is held during passes over all logs.
func TestFlusherDoesNotWaitForRecoveryPoints(t *testing.T) {
	w, x := newFixture(t, 1)
	w.Append(smallAppend, x[0])
	w.RecoveryPoints.Liveness().Lock()
	var flusher sync.WaitGroup
	flusher.Go(w.Disk.Flush)
	flusher.Wait()
	w.RecoveryPoints.Liveness().Unlock()
	w.expectDurable(1)
}
