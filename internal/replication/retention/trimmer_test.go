package retention

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// snapshotFS keeps the space of removed files while a snapshot exists.
type snapshotFS struct {
	*vfs.Mem
	hasSnapshot bool
	kept        int64
}

func (s *snapshotFS) Remove(name string) error {
	if info, err := s.Stat(name); err == nil && s.hasSnapshot {
		s.kept += info.Size
	}
	return s.Mem.Remove(name)
}

func (s *snapshotFS) DiskUsage(path string) (vfs.Usage, error) {
	u, err := s.Mem.DiskUsage(path)
	u.Used, u.Free = u.Used+s.kept, u.Free-s.kept
	return u, err
}

// exceedLimit shrinks the disk until its usage is some bytes above the limit, and runs the trimmer.
func (w *fixture) exceedLimit(bytes int64) {
	w.fs.SetCapacity(2 * (w.usedBytes() - bytes))
	w.trim()
}

func (w *fixture) trim() { w.trimmer.EnforceLimit(w.t.Context()) }

func (w *fixture) expectStuck(want bool) {
	w.t.Helper()
	if w.trimmer.IsStuck() != want {
		w.t.Errorf("the trimmer is stuck: %t", !want)
	}
}

func (w *fixture) expectWithinLimit() {
	w.t.Helper()
	if u, err := w.fs.DiskUsage("/"); err != nil || u.Used > u.Free {
		w.t.Errorf("%d bytes are used and %d free, error %v", u.Used, u.Free, err)
	}
}

// The trimmer deletes the oldest sealed segments across all partitions until usage is within the limit, and no more.
func TestTrimmerDeletesOldestSegmentsFirst(t *testing.T) {
	w := newFixture(t)
	x := w.Create("x", 3, smallSegments)
	// Each segment holds one record, and their ages interleave across partitions.
	for _, i := range []int{1, 0, 2, 2, 0, 1, 1, 2, 0, 0, 1, 2} {
		w.Append(segmentRecord, x[i])
		w.Time = w.Time.Add(time.Second)
	}
	w.Checkpoint()
	f := func(overSegments float64, want ...model.Offset) {
		t.Helper()
		w.exceedLimit(int64(overSegments * segmentRecord))
		w.expectStarts(x, want...)
		w.expectWithinLimit()
	}
	f(0, 0, 0, 0)
	f(0.5, 0, 1, 0) // The first record.
	f(0, 0, 1, 0)
	f(1.5, 1, 1, 1) // The second and the third.
	f(0.1, 1, 1, 2)
	f(2.1, 2, 3, 2)
	if w.trimmer.RemoveWaiting() {
		t.Error("files wait for file.delete.delay.ms")
	}
	if n := w.trimmer.Dropped().Segments.Load(); n != 7 {
		t.Errorf("%d segments counted", n)
	}
	w.Append(10, x[1]) // Appends still work.
	w.Disk.Flush()
	w.expectStarts(w.recovered(), 2, 3, 2)
}

// Files that wait for file.delete.delay.ms are removed before any record is deleted.
func TestTrimmerRemovesDeletedFilesFirst(t *testing.T) {
	w := newFixture(t)
	x := w.createFilled("x", 1, 5)
	gone := w.createFilled("gone", 1, 5)
	w.createFilled("retained", 1, 5, "retention.bytes=1000")
	w.check()
	w.retire(gone[0])
	w.exceedLimit(800_000) // Four segments of one, five of the other.
	w.expectStarts(x, 0)
	w.expectWithinLimit()
}

// The trimmer removes files that await removal whatever the clock says. Otherwise it would loop forever.
func TestTrimmerRemovesFilesDespiteClockChange(t *testing.T) {
	w := newFixture(t)
	x := w.createFilled("x", 1, 3, "retention.bytes=1000")
	if w.check(); x[0].Log().PendingDeletions() != 2 {
		t.Fatalf("%d segments wait", x[0].Log().PendingDeletions())
	}
	w.Time = w.Time.Add(-time.Hour)
	if !w.trimmer.RemoveWaiting() || w.trimmer.RemoveWaiting() {
		t.Error("the files were not removed in one call")
	}
}

// A removed file that is still being read counts as free space for a while, so that one slow reader does not cause
// the next segment to be deleted too.
func TestFileHeldByReaderCountsAsFree(t *testing.T) {
	w := newFixture(t)
	x := w.createFilled("x", 1, 6)[0]
	r, err := x.Read(partition.ReadRequest{MaxBytes: 1 << 20, CurrentEpoch: model.NoEpoch, LastEpoch: model.NoEpoch})
	w.OK(err)
	w.exceedLimit(10_000)
	if held := x.Log().HeldBytes(w.Time.Add(-HeldFileGrace)); x.Log().Start() != 1 || held == 0 {
		t.Fatalf("start %d, held %d", x.Log().Start(), held)
	}
	over, err := w.trimmer.ExcessBytes()
	w.OK(err)
	w.Time = w.Time.Add(HeldFileGrace + time.Second)
	later, err := w.trimmer.ExcessBytes()
	w.OK(err)
	if held := later - over; held != int64(r.View.Size()) {
		t.Errorf("counted as free: %d, then nothing; the reader has %d", held, r.View.Size())
	}
	if r.View.Close(); x.Log().HeldBytes(time.Time{}) != 0 {
		t.Error("held after it was closed")
	}
}

func TestTrimmerKeepsRecordsThatItMustNotDelete(t *testing.T) {
	for name, prepare := range map[string]func(w *fixture){
		"the limit is off":        func(w *fixture) { w.trimmer.Reconfigure(new(config.Broker)) },
		"the disk has failed":     func(w *fixture) { w.Failed = syscall.EIO },
		"the replica is incoming": func(w *fixture) { w.incoming = "x" },
		"the replica is offline":  func(w *fixture) { w.Partitions[0].Fail(syscall.EIO) },
		"a deleted topic is kept": func(w *fixture) {
			p := w.createFilled("deleted", 1, 1)[0]
			w.gone[p], w.deletedTopic = true, p.Log().Dir()
		},
		"the excess is exempt":     func(w *fixture) { w.exempt = segmentRecord },
		"the others allow for 60%": func(w *fixture) { w.backed = 60 },
	} {
		t.Run(name, func(t *testing.T) {
			w := newFixture(t)
			x := w.createFilled("x", 1, 2)
			prepare(w)
			w.exceedLimit(segmentRecord / 2)
			w.expectStarts(x, 0)
		})
	}
}

// The trimmer queues partitions when it first exceeds the limit, and must look at each again before it deletes a segment.
func TestTrimmerNoticesChangesOfQueuedPartitions(t *testing.T) {
	w := newFixture(t)
	var x []*partition.Partition
	for _, topic := range []string{"first", "moved", "compacted", "trimmed", "last"} {
		x = append(x, w.createFilled(topic, 1, 1)...)
		w.Time = w.Time.Add(time.Second)
	}
	w.Append(segmentRecord, slices.Repeat(x, 2)...)
	w.Disk.Flush()
	w.exceedLimit(1000)
	w.expectStarts(x, 1, 0, 0, 0, 0)

	w.gone[x[1]] = true
	compacted := *x[2].Config()
	compacted.Compact, compacted.Delete = true, false
	x[2].Configure(&compacted)
	_, err := x[3].DeleteOldestSegment(w.Time)
	w.OK(err)
	w.exceedLimit(1000)
	w.expectStarts(x, 1, 0, 0, 1, 1)
}

// An append that would exceed the limit by far waits until the trimmer has made room for it, and so does the cleaner.
func TestTrimmerMakesRoomForThoseThatWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		x := w.createFilled("x", 1, 5)
		w.exceedLimit(0)
		go w.trimmer.Run(t.Context())
		synctest.Wait()
		const bytes = segmentRecord * 3 / 2
		w.trimmer.BeginAppend(x[0].Config(), bytes)
		if x[0].Log().Start() == 0 {
			t.Error("the append did not wait")
		}
		w.trimmer.EndAppend(bytes)
		synctest.Wait()
		const wanted = segmentRecord * 5 / 2
		if w.trimmer.HasRoomFor(wanted) || !w.trimmer.AwaitSpace(t.Context(), wanted) || !w.trimmer.HasRoomFor(wanted) {
			t.Error("the cleaner did not have to wait, or got no room")
		}
		if w.trimmer.AwaitSpace(t.Context(), 10*segmentRecord) {
			t.Error("there is room for more than the log had")
		}
		w.expectStarts(x, 4) // The trimmer does not roll the active segment for the cleaner.
	})
}

func TestTrimmerStopsIfDeletingFreesNoSpace(t *testing.T) {
	const segment = 600_000
	w := newFixture(t)
	x := w.Create("x", 1, "internal.segment.bytes=700000")
	w.Append(segment, slices.Repeat(x, 12)...)
	w.Disk.Flush()
	w.fs.hasSnapshot = true
	w.exceedLimit(9 * segment / 2)
	w.expectStarts(x, 2)
	w.expectStuck(false)

	w.Time = w.Time.Add(datadir.FreeingTimeout)
	w.trim()
	w.expectStuck(true)
	w.Append(segment, x...)
	w.trim()
	w.expectStarts(x, 2)
	w.expectStuck(true)

	w.fs.hasSnapshot, w.fs.kept = false, 0
	w.trim()
	w.expectStarts(x, 6)
	w.expectStuck(false)
}

// An append that has written its records but has not returned yet counts once.
func TestTrimmerCountsAppendInProgressOnce(t *testing.T) {
	w := newFixture(t)
	x := w.Create("x", 1, smallSegments)
	w.Append(segmentRecord, slices.Repeat(x, 3)...)
	w.Disk.Flush()
	w.trimmer.BeginAppend(x[0].Config(), segmentRecord)
	w.exceedLimit(segmentRecord / 2)
	w.expectStarts(x, 1)
}

// When no sealed segment is left, the trimmer rolls active ones, largest first. It never touches compacted or
// internal topics.
func TestTrimmerRollsLargestActiveSegmentFirst(t *testing.T) {
	w := newFixture(t)
	x := w.Create("x", 3)
	for i, bytes := range []int{300_000, 900_000, 500_000} {
		w.Append(bytes, x[i])
	}
	exempt := slices.Concat(
		w.Create("compacted", 1, "cleanup.policy=compact", smallSegments),
		w.Create("kept", 1, "cleanup.policy=", smallSegments),
		w.Create("__share_group_state", 1, smallSegments),
	)
	w.Append(segmentRecord, slices.Repeat(exempt, 4)...)
	w.Disk.Flush()
	w.exceedLimit(10_000)
	w.expectStarts(x, 0, 1, 0)
	w.exceedLimit(10_000)
	w.expectStarts(x, 0, 1, 1)
	w.expectStuck(false)
	w.exceedLimit(600_000)
	w.expectStarts(x, 1, 1, 1)
	w.expectStarts(exempt, 0, 0, 0)
	if w.expectStuck(true); w.trimmer.Headroom() != TrimRetryBytes {
		t.Errorf("the trimmer retries after %d bytes", w.trimmer.Headroom())
	}
	w.exceedLimit(-1 << 30)
	w.expectStuck(false)
}

// Uncommitted records are kept however full the disk is, and are deleted once they are committed.
func TestTrimmerKeepsUncommittedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		x := w.Create("x", 1, smallSegments)
		w.Append(segmentRecord, slices.Repeat(x, 6)...)
		time.AfterFunc(55*time.Millisecond, func() {
			w.expectStarts(x, 0)
			w.Disk.Flush()
		})
		w.exceedLimit(150_000)
		w.expectStarts(x, 2)
	})
}

func TestTrimmerStopsWaitingForRecordsThatAreNeverCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		x := w.Create("x", 1, smallSegments)
		w.Append(segmentRecord, x[0], x[0])
		w.exceedLimit(1000)
		w.trim()
		w.expectStarts(x, 0)
		if w.expectStuck(true); strings.Count(w.logged.String(), "\n") != 2 {
			t.Errorf("want one warning and one error:\n%s", &w.logged)
		}
	})
}
