package retention

import (
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/test/onedisk"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// With smallSegments, a record of segmentRecord bytes has a segment of its own.
const smallSegments, segmentRecord = "internal.segment.bytes=100000", 90_000

// fixture implements [TrimmedDir] for a directory that is alone on its file system, of which it may use half.
type fixture struct {
	*onedisk.Dir
	t         *testing.T
	fs        *snapshotFS
	logged    strings.Builder
	retention *Retention
	trimmer   *Trimmer
	// gone are the partitions that have left the directory, and incoming is the topic that a reassignment is copying here.
	gone     map[*partition.Partition]bool
	incoming string
	// These are the results of ExemptBytes and BackedPercent.
	exempt, backed int64
	// deletedTopic, unless empty, is the path of a log that GiveWay can erase.
	deletedTopic string
}

func newFixture(t *testing.T) *fixture {
	w := &fixture{t: t, fs: &snapshotFS{Mem: vfs.NewMem()}, gone: map[*partition.Partition]bool{}}
	w.Dir = onedisk.Open(t, w.fs, "log.retention.disk.percent=50", "log.segment.delete.delay.ms=60000")
	w.retention = New(w, Options{
		Data: w.Data, RecoveryPoints: w.RecoveryPoints, Config: func() *config.Broker { return w.Config }, Now: w.Now,
		Log: slog.New(slog.NewTextHandler(&w.logged, nil)),
	})
	w.trimmer = NewTrimmer(w, w.retention)
	w.Rolled = w.trimmer.SegmentRolled
	return w
}

func (w *fixture) Opened() []*partition.Partition    { return w.Partitions }
func (w *fixture) SameFileSystem() []*Trimmer        { return []*Trimmer{w.trimmer} }
func (w *fixture) CheckError(err error)              { w.OK(err) }
func (w *fixture) Has(p *partition.Partition) bool   { return !w.gone[p] }
func (w *fixture) Failure() error                    { return w.Failed }
func (w *fixture) ExemptBytes() int64                { return w.exempt }
func (w *fixture) BackedPercent() int64              { return w.backed }
func (w *fixture) IsIncoming(p model.Partition) bool { return p.Topic == w.incoming }
func (*fixture) DiscardWaitingTargets()              {}
func (*fixture) WakeMaintenance()                    {}

func (w *fixture) GiveWay(int64) bool {
	path := w.deletedTopic
	w.deletedTopic = ""
	return path != "" && w.fs.RemoveAll(path) == nil
}

func (w *fixture) Each(do func(*partition.Partition)) {
	for _, p := range w.Partitions {
		do(p)
	}
}

func (w *fixture) EachOf(wanted map[model.Partition]bool, do func(*partition.Partition)) {
	for _, p := range w.Partitions {
		if wanted[p.ID] {
			do(p)
		}
	}
}

func (w *fixture) usedBytes() int64 {
	u, err := w.fs.DiskUsage("/")
	w.OK(err)
	return u.Used
}

func (w *fixture) expectStarts(of []*partition.Partition, want ...model.Offset) {
	w.t.Helper()
	var starts []model.Offset
	for _, p := range of {
		starts = append(starts, p.Log().Start())
	}
	if !slices.Equal(starts, want) {
		w.t.Errorf("the log start offsets are %v, want %v", starts, want)
	}
}

// createFilled creates a topic whose partitions each have some committed segments of one record.
func (w *fixture) createFilled(topic string, partitions int32, segments int, settings ...string) []*partition.Partition {
	x := w.Create(topic, partitions, append(settings, smallSegments)...)
	w.Append(segmentRecord, slices.Repeat(x, segments)...)
	w.Checkpoint()
	return x
}

// check applies retention to all partitions.
func (w *fixture) check() {
	w.t.Helper()
	w.Each(w.retention.Schedule)
	w.OK(w.retention.Check())
}

// retire renames a log's directory as the deletion of its topic does, and returns the new path.
func (w *fixture) retire(p *partition.Partition) string {
	name := p.ID.String() + "." + strings.Repeat("0", 32) + "-delete"
	w.gone[p] = true
	w.OK(p.Close())
	w.OK(w.fs.Rename(p.Log().Dir(), w.Data.LogPath(name)))
	w.retention.RemoveLater(name)
	return w.Data.LogPath(name)
}

// recovered returns the partitions as a node finds them after it was killed.
func (w *fixture) recovered() (all []*partition.Partition) {
	stored, err := w.Data.PeekRecovery()
	w.OK(err)
	left := w.fs.KillClone()
	for _, p := range w.Partitions {
		p = w.Reopen(left, p, stored.Options(p.ID, commitlog.Options{KeepStart: true}))
		if all = append(all, p); len(p.Log().Damaged()) > 0 {
			w.t.Errorf("%s is damaged after a restart: %v", p.ID, p.Log().Damaged())
		}
	}
	return all
}

func TestSegmentsExpireWhenDueAndTheirFilesAfterTheDelay(t *testing.T) {
	w := newFixture(t)
	x, began := w.Create("x", 1, smallSegments, "retention.ms=36000000"), w.Time
	for range 3 {
		w.Append(segmentRecord, x...)
		w.Time = w.Time.Add(time.Hour)
	}
	w.Checkpoint()
	w.Each(w.retention.Schedule)
	full := w.usedBytes()
	checkAt := func(elapsed time.Duration, start model.Offset, removed int64) {
		t.Helper()
		w.Time = began.Add(elapsed)
		w.OK(w.retention.Check())
		w.OK(w.retention.Remove())
		w.expectStarts(x, start)
		if got := (full - w.usedBytes() + segmentRecord/2) / segmentRecord; got != removed {
			t.Errorf("after %v, the files of %d segments are removed, want %d", elapsed, got, removed)
		}
	}
	checkAt(10*time.Hour-time.Second, 0, 0)
	checkAt(10*time.Hour+time.Second, 1, 0)
	checkAt(10*time.Hour+2*time.Minute, 1, 1)
	checkAt(11*time.Hour+time.Second, 2, 1)
}

func TestFutureTimestampThatStopsRetentionIsLogged(t *testing.T) {
	w := newFixture(t)
	w.Append(10, w.Create("present", 1)...)
	for _, p := range w.Create("microseconds", 2) {
		w.AppendRecord(p, record.Record{Timestamp: w.Time.UnixMicro()})
	}
	w.Disk.Flush()
	w.Each(w.retention.Schedule)
	w.OK(w.retention.Check())
	if log := w.logged.String(); strings.Count(log, "future timestamps") != 1 || !strings.Contains(log, `deletes nothing" topic=microseconds`) {
		t.Errorf("want one warning that names the topic:\n%s", log)
	}
}

// The roll of an expired active segment needs space. Without a reserve, the sealed segments must expire nevertheless.
func TestRetentionOnAFullDisk(t *testing.T) {
	for hasReserve, start := range map[bool]model.Offset{true: 2, false: 1} {
		w := newFixture(t)
		x := w.Create("x", 1, smallSegments)
		w.Append(segmentRecord, x[0], x[0])
		w.Checkpoint()
		if !hasReserve {
			w.OK(w.fs.Remove(w.Data.LogPath(datadir.ReserveFile)))
		}
		w.fs.SetCapacity(w.usedBytes())
		w.Time = w.Time.AddDate(1, 0, 0)
		w.Each(w.retention.Schedule)
		if err := w.retention.Check(); hasReserve {
			w.OK(err)
		}
		w.expectStarts(x, start)
	}
}

// The stored recovery point still has the old log start offset, and the removed files no longer show that they were deleted.
func TestRemovedSegmentsDoNotLookLostAfterACrash(t *testing.T) {
	w := newFixture(t)
	x := w.createFilled("x", 1, 3, "retention.bytes=1000")
	w.check()
	if w.OK(w.retention.RemoveNow(true)); x[0].Log().PendingDeletions() > 0 || len(w.RecoveryPoints.Grown()) != 1 {
		t.Error("files are left, or the log does not get a new recovery point")
	}
	w.expectStarts(w.recovered(), 2)
	if checks, removals := w.retention.Pending(); checks+removals > 0 {
		t.Errorf("%d checks and %d removals are pending", checks, removals)
	}
}

func TestDirectoriesAreRemovedAfterTheDelayOrOnAFullDisk(t *testing.T) {
	w := newFixture(t)
	x := w.Create("x", 2)
	expectKept := func(path string, after time.Duration, want bool) {
		t.Helper()
		w.Time = w.Time.Add(after)
		w.OK(w.retention.Remove())
		if _, err := w.fs.Stat(path); (err == nil) != want {
			t.Errorf("%s after another %v: %v, want it kept: %t", path, after, err, want)
		}
	}
	first := w.retire(x[0])
	expectKept(first, time.Minute-time.Millisecond, true)
	second := w.retire(x[1])
	expectKept(first, time.Millisecond, false)
	expectKept(second, 0, true)
	w.fs.SetCapacity(w.usedBytes())
	expectKept(second, 0, false)
}

// A partition that has left the directory is no longer this one's to change.
func TestSegmentsBelowTheLogStartAreDeleted(t *testing.T) {
	w := newFixture(t)
	x := w.createFilled("x", 2, 4)
	for _, p := range x {
		_, err := p.DeleteRecords(2)
		w.OK(err)
		w.retention.LogStartMoved(p)
	}
	w.gone[x[1]] = true
	full := w.usedBytes()
	w.OK(w.retention.DeleteBelowLogStart())
	w.OK(w.retention.RemoveNow(true))
	if freed := full - w.usedBytes(); x[0].Log().Segments() != 2 || x[1].Log().Segments() != 4 || freed < segmentRecord {
		t.Errorf("%d and %d segments are left, and %d bytes were freed", x[0].Log().Segments(), x[1].Log().Segments(), freed)
	}
}

func TestUncommittedRecordsAreDeletedOnceTheyAreCommitted(t *testing.T) {
	w := newFixture(t)
	x := w.Create("x", 1, smallSegments, "retention.bytes=1000", "retention.ms=-1")
	w.Append(segmentRecord, x[0], x[0])
	w.check()
	w.expectStarts(x, 0)
	w.Disk.Flush()
	w.OK(w.retention.Check())
	w.expectStarts(x, 1)
}

func TestFailedCheckIsRetriedAfterTheCheckInterval(t *testing.T) {
	w := newFixture(t)
	x := w.createFilled("x", 1, 1)
	w.Time = w.Time.AddDate(1, 0, 0)
	w.Fault = vfs.FailAt(vfs.OpCreate, "", 1, syscall.EMFILE)
	if w.retention.Schedule(x[0]); w.retention.Check() == nil {
		t.Fatal("the expired segment was rolled without a new file")
	}
	w.Fault = nil
	w.OK(w.retention.Check())
	w.expectStarts(x, 0)
	w.Time = w.Time.Add(w.Config.RetentionCheck)
	w.OK(w.retention.Check())
	w.expectStarts(x, 1)
}

// A partition is queued once, at its latest deadline, until it is forgotten.
func TestOnlyDuePartitionsAreChecked(t *testing.T) {
	w := newFixture(t)
	x := w.createFilled("x", 2, 1, "retention.ms=60000")
	w.check()
	w.check()
	w.retention.Forget(x[1])
	if due, _ := w.retention.TakeDue(w.Time.Add(time.Minute), 10); len(due) > 0 {
		t.Errorf("%d partitions are due early", len(due))
	}
	if due, _ := w.retention.TakeDue(w.Time.Add(time.Hour), 10); !slices.Equal(due, x[:1]) {
		t.Errorf("%d partitions are due, want the first", len(due))
	}
}

func TestCheckContinuesAfterABatch(t *testing.T) {
	w := newFixture(t)
	for range retentionBatch + 1 {
		p := new(partition.Partition) // The check must not touch a partition that is gone.
		w.gone[p] = true
		w.retention.Schedule(p)
	}
	for _, want := range []bool{true, false} {
		if w.OK(w.retention.Check()); w.retention.TakeUnfinished() != want {
			t.Errorf("the check is unfinished: %t", !want)
		}
	}
}
