package replicas

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// journalFixture has a topic with many partitions, on a disk that counts its syncs and fails on demand.
type journalFixture struct {
	*fixture
	mem   *vfs.Mem
	syncs atomic.Int64
	fault func(vfs.Op) error
}

const journalParts = 200

func newJournalFixture(t *testing.T) *journalFixture {
	w := &journalFixture{fixture: newFixture(t, nil)}
	w.startOn(vfs.NewMem())
	w.create("x", journalParts)
	return w
}

func (w *journalFixture) startOn(mem *vfs.Mem) {
	w.t.Helper()
	w.mem = mem
	w.fs = vfs.NewFaulty(mem, func(o vfs.Op) error {
		if o.Kind == vfs.OpSync || o.Kind == vfs.OpSyncFS {
			w.syncs.Add(1)
		}
		if w.fault != nil {
			return w.fault(o)
		}
		return nil
	})
	w.start()
}

// write appends a record to each partition and syncs them as one group.
func (w *journalFixture) write() {
	w.t.Helper()
	for i := range int32(journalParts) {
		w.mustAppend("x", i, 100, 1)
	}
	w.flush()
}

// writeLarge is write for the last n partitions, with appends that are just small enough for the journal.
func (w *journalFixture) writeLarge(n int32) {
	w.t.Helper()
	for i := journalParts - n; i < journalParts; i++ {
		w.mustAppend("x", i, datadir.MinBreakEven-200, 1)
	}
	w.flush()
}

// loseAllUnsynced is a random source with which a power failure loses all unsynced data.
type loseAllUnsynced struct{}

func (loseAllUnsynced) Uint64() uint64 { return 1<<53 - 1 }

func (w *journalFixture) powerCut() {
	w.t.Helper()
	left := w.mem.CrashClone(rand.New(loseAllUnsynced{}))
	w.kill()
	w.startOn(left)
}

func (w *journalFixture) expectRecords(from int32, records model.Offset) {
	w.t.Helper()
	for i := from; i < journalParts; i++ {
		if got := w.highWatermark("x", i); got != records {
			w.t.Fatalf("x-%d has %d records, want %d", i, got, records)
		}
	}
}

// journalBytes returns the total size of the journal files, or -1 if there are none.
func (w *journalFixture) journalBytes() int64 {
	bytes := int64(-1)
	for _, name := range w.files("/a") {
		if info, err := w.mem.Stat("/a/" + name); err == nil && strings.HasPrefix(name, "barnabas-journal") {
			bytes = max(bytes, 0) + info.Size
		}
	}
	return bytes
}

// Small appends to many logs cost one sync of one file and survive a power failure. Recovery points empty the
// journal, and both startup and shutdown remove it.
func TestJournalMakesSmallAppendsDurable(t *testing.T) {
	w := newJournalFixture(t)
	before := w.syncs.Load()
	w.write()
	w.write()
	if n := w.syncs.Load() - before; n != 2 {
		t.Errorf("%d syncs for two groups", n)
	}
	w.expectRecords(0, 2)
	if info, _ := w.mem.CrashClone(rand.New(loseAllUnsynced{})).Stat("/a/x-0/00000000000000000000.log"); info.Size > 0 {
		t.Fatal("the logs were synced, so this test shows nothing")
	}
	w.powerCut()
	if w.expectRecords(0, 2); w.journalBytes() >= 0 {
		t.Error("startup did not remove the journal")
	}
	w.powerCut()
	w.write()
	w.ok(w.disks[0].journal.rotate())
	if n := w.journalBytes(); n != 0 {
		t.Errorf("%d bytes after the recovery points", n)
	}
	w.powerCut()
	w.expectRecords(0, 3)

	w.write()
	w.ok(w.Close(1))
	if w.Replicas = nil; w.journalBytes() >= 0 {
		t.Error("shutdown did not remove the journal")
	}
	w.powerCut()
	w.expectRecords(0, 4)
}

// Logs that rely on the journal get recovery points after a minute. Other logs get
// them at the usual interval.
func TestJournaledLogsGetEarlierRecoveryPoints(t *testing.T) {
	w := newJournalFixture(t)
	w.create("large", 1)
	d := w.disks[0]
	marked := func(topic string) model.Offset { return d.recoveryPoints.written(model.Partition{Topic: topic}).Offset }
	w.mustAppend("large", 0, datadir.MinBreakEven, 1)
	w.write()
	w.now = w.now.Add(recoveryPointInterval)
	w.ok(d.journal.takeDueRecoveryPoints())
	if marked("x") != 0 || marked("large") != 1 {
		t.Errorf("recovery points at %d and %d, want 0 and 1", marked("x"), marked("large"))
	}
	w.now = w.now.Add(rotateInterval)
	w.ok(d.journal.takeDueRecoveryPoints())
	if marked("x") != 1 || w.journalBytes() != 0 {
		t.Errorf("after a minute: recovery point at %d, journal of %d bytes", marked("x"), w.journalBytes())
	}
}

// Many logs get their recovery points once a minute even if they bypass the journal.
func TestManyLogsGetRecoveryPointsLessOften(t *testing.T) {
	w := newJournalFixture(t)
	d := w.disks[0]
	for i := range int32(maxFrequentRecoveryPoints + 1) {
		w.mustAppend("x", i, datadir.MinBreakEven, 1)
	}
	w.flush()
	for i, wait := range []time.Duration{recoveryPointInterval, rotateInterval} {
		w.now = w.now.Add(wait)
		w.ok(d.journal.takeDueRecoveryPoints())
		if got := d.recoveryPoints.written(model.Partition{Topic: "x"}).Offset; got != model.Offset(i) {
			t.Errorf("after %v: recovery point at %d", wait, got)
		}
	}
}

// A half that fills is emptied step by step while the other half fills. Its logs get no recovery points. They are
// synced one by one, unless there are many with little data. Either way, a power failure loses nothing.
func TestFilledJournalIsReleased(t *testing.T) {
	f := func(name string, busyLogs, otherLogs int32, wantSyncFS bool) {
		w := newJournalFixture(t)
		j := &w.disks[0].journal
		w.create("other", int(otherLogs))
		for i := range otherLogs {
			w.mustAppend("other", i, 100, 1)
		}
		w.write()
		rounds := model.Offset(1)
		writeRound := func() {
			w.writeLarge(busyLogs)
			rounds++
		}
		for !j.mu.old.filled {
			writeRound()
		}
		type powerCut struct {
			left   *vfs.Mem
			rounds model.Offset
		}
		var syncFS, steps int
		var cuts []powerCut
		w.fault = func(o vfs.Op) error {
			if o.Kind == vfs.OpSyncFS {
				syncFS++
			}
			if o.Matches(vfs.OpSync, "barnabas-journal-0") { // The half is being recycled.
				cuts = append(cuts, powerCut{w.mem.CrashClone(rand.New(rand.NewPCG(1, 1))), rounds})
			}
			return nil
		}
		for ; j.mu.old.used && j.mu.current.file.Size() < rotateBytes; steps++ {
			writeRound()
			w.ok(j.releaseFilled())
		}
		w.fault = nil
		if j.mu.old.used || steps < 3 || (syncFS > 0) != wantSyncFS {
			t.Errorf("%s: after %d steps and %d syncs of the file system, the half is in use: %t", name, steps, syncFS, j.mu.old.used)
		}
		if point := w.disks[0].recoveryPoints.written(model.Partition{Topic: "other"}); point.Offset != 0 {
			t.Errorf("%s: emptying the half took a recovery point at offset %d", name, point.Offset)
		}
		if len(cuts) != 1 || w.journalBytes() < rotateBytes {
			t.Errorf("%s: the half was recycled %d times, and the journal has %d bytes", name, len(cuts), w.journalBytes())
		}
		for _, cut := range append(cuts, powerCut{w.mem.CrashClone(rand.New(loseAllUnsynced{})), rounds}) {
			w.kill()
			w.startOn(cut.left)
			w.expectRecords(journalParts-busyLogs, cut.rounds)
			if w.highWatermark("other", otherLogs-1) == 0 {
				t.Errorf("%s: an idle log has lost its record", name)
			}
		}
	}
	f("all logs are busy", journalParts, 1, false)
	f("most logs are idle", 20, maxSingleSyncs, true)
}

// A round of recovery points syncs the file system, and producers wait for all that it writes. So logs with much journaled
// data are synced one by one first, whichever half they rely on and whatever the flusher is doing.
func TestRecoveryPointsLeaveLittleForTheFileSystemSync(t *testing.T) {
	for _, state := range []string{"idle", "writing", "releasing", "other logs are due"} {
		w := newJournalFixture(t)
		j := &w.disks[0].journal
		for state == "releasing" && !j.mu.old.filled {
			w.writeLarge(journalParts)
		}
		for i := range int32(journalParts) { // From here on, the logs rely only on the current half.
			w.ok(w.lookupOpen(model.Partition{Topic: "x", Index: i}).Log().Sync())
		}
		for range largeLogBytes/datadir.MinBreakEven + 1 {
			w.writeLarge(journalParts)
		}
		takeRecoveryPoints := j.rotate
		if state == "other logs are due" { // They bypass the journal, and are enough to share a sync of the file system.
			w.create("large", maxFrequentRecoveryPoints)
			for i := range int32(maxFrequentRecoveryPoints) {
				w.mustAppend("large", i, datadir.MaxBreakEven, 1)
			}
			w.flush()
			takeRecoveryPoints = j.takeDueRecoveryPoints
		}
		unsynced := func() (bytes int64) {
			w.disks[0].each(func(x *replica) { bytes += x.Log().UnsyncedBytes() })
			return bytes
		}
		before, atSyncFS := unsynced(), int64(-1)
		w.fault = func(o vfs.Op) error {
			if o.Kind == vfs.OpSyncFS {
				atSyncFS = max(atSyncFS, unsynced())
			}
			return nil
		}
		half := j.mu.current
		half.writing = state == "writing"
		w.ok(takeRecoveryPoints())
		half.writing, w.fault = false, nil
		if before < journalParts*largeLogBytes || atSyncFS != 0 {
			t.Errorf("%s: the sync of the file system had to write %d of %d bytes", state, atSyncFS, before)
		}
	}
}

// Frames in a recycled half survive a power failure. When the load ends, rotations free both halves.
func TestRecycledJournalIsReusedAndFreed(t *testing.T) {
	w := newJournalFixture(t)
	j := &w.disks[0].journal
	var rounds model.Offset
	for first := j.mu.current; !first.recycled || first.file.Size() == 0; rounds++ {
		w.writeLarge(journalParts)
		w.ok(j.releaseFilled())
	}
	left := w.mem.CrashClone(rand.New(loseAllUnsynced{}))
	j.releaseCredit.Store(math.MaxInt32)
	w.ok(j.releaseFilled())
	if !j.mu.old.recycled || j.mu.old.used {
		t.Fatal("the second half was not recycled")
	}
	w.ok(j.rotate())
	w.ok(j.rotate())
	if n := w.journalBytes(); n != 0 {
		t.Errorf("the idle journal has %d bytes", n)
	}
	w.kill()
	w.startOn(left)
	w.expectRecords(0, rounds)
}

// A burst on a log whose earlier data is only in the journal goes there too. On a synced log it does not.
func TestBurstOnJournaledLogIsJournaled(t *testing.T) {
	w := newJournalFixture(t)
	w.write()
	for range 20 {
		w.mustAppend("x", 0, datadir.MinBreakEven/2, 1)
		w.flush()
	}
	w.mustAppend("x", 0, 2*datadir.MinBreakEven, 1)
	w.mustAppend("x", 1, 2*datadir.MinBreakEven, 1)
	w.flush()
	unsynced := func(index int32) int64 {
		return w.lookupOpen(model.Partition{Topic: "x", Index: index}).Log().UnsyncedBytes()
	}
	if unsynced(0) == 0 || unsynced(1) != 0 {
		t.Errorf("%d and %d bytes rely on the journal", unsynced(0), unsynced(1))
	}
}

// Groups of a few logs use the journal only under sustained load.
func TestJournalIsUsedForFrequentSmallGroups(t *testing.T) {
	w := newJournalFixture(t)
	writeTwoLogs := func(gap time.Duration) {
		for range journalMinSavings {
			w.mustAppend("x", journalParts-2, 100, 1)
			w.mustAppend("x", journalParts-1, 100, 1)
			w.flush()
			w.now = w.now.Add(gap)
		}
	}
	if writeTwoLogs(10 * time.Millisecond); w.journalBytes() >= 0 {
		t.Error("100 groups per second went to the journal")
	}
	if writeTwoLogs(time.Millisecond); w.journalBytes() <= 0 {
		t.Error("1,000 groups per second bypassed the journal")
	}
	w.powerCut()
	w.expectRecords(journalParts-2, 2*journalMinSavings)
}

// Larger appends move to the journal on a disk where a sync per file is expensive, and only there.
func TestJournalFollowsMeasuredCost(t *testing.T) {
	const logs, rounds = 2 * journalMinLogs, 35
	f := func(perSync time.Duration, want bool) {
		w := newJournalFixture(t)
		w.fault = func(o vfs.Op) error {
			switch o.Kind {
			case vfs.OpSync:
				w.now = w.now.Add(perSync)
			case vfs.OpSyncFS:
				w.now = w.now.Add(logs * perSync)
			}
			return nil
		}
		for range rounds {
			for i := range int32(logs) {
				w.mustAppend("x", journalParts-1-i, 20<<10, 1)
			}
			w.flush()
		}
		if used := w.journalBytes() > 0; used != want {
			t.Errorf("%v per sync: the journal is used: %t", perSync, used)
		}
		w.fault = nil
		w.powerCut()
		w.expectRecords(journalParts-logs, rounds)
	}
	f(50*time.Microsecond, false)
	f(time.Millisecond, true)
}

// Groups with few logs or with large appends bypass the journal.
func TestJournalIsForManySmallAppends(t *testing.T) {
	w := newJournalFixture(t)
	for _, load := range []struct{ logs, bytes int }{{journalMinLogs - 1, 100}, {2 * journalMinLogs, datadir.MinBreakEven}} {
		for i := range int32(load.logs) {
			w.mustAppend("x", i, load.bytes, 1)
		}
		if w.flush(); w.journalBytes() >= 0 {
			t.Errorf("%+v went to the journal", load)
		}
	}
}

// Logs that are not due for a recovery point are synced before the journal is emptied.
func TestJournalSyncsLogsWithoutRecoveryPoint(t *testing.T) {
	w := newJournalFixture(t)
	w.remove("x")
	w.create("x", journalParts, "durability=os", "flush.messages=1")
	w.write()
	w.ok(w.disks[0].journal.rotate())
	if n := w.journalBytes(); n != 0 {
		t.Errorf("%d bytes are left", n)
	}
	w.powerCut()
	w.expectRecords(0, 1)
}

// Journal entries of a deleted topic are not restored into a new topic with the same name.
func TestJournalOfDeletedTopicIsNotRestored(t *testing.T) {
	w := newJournalFixture(t)
	w.write()
	w.remove("x")
	w.create("x", journalParts)
	w.powerCut()
	w.expectRecords(0, 0)
}

// If the journal cannot be written for lack of space, the logs are synced instead.
func TestLogsAreSyncedIfJournalHasNoSpace(t *testing.T) {
	w := newJournalFixture(t)
	w.write()
	w.fault = vfs.FailAt(vfs.OpWrite, "barnabas-journal-*", 1, vfs.ShortWrite{N: 500, Err: syscall.ENOSPC})
	w.write()
	w.fault = nil
	w.write()
	w.powerCut()
	w.expectRecords(0, 3)
}

// On a full copy-on-write file system even a truncation can fail. The half is then emptied later, although no append
// follows.
func TestJournalIsEmptiedAfterFailedTruncation(t *testing.T) {
	w := newJournalFixture(t)
	j := &w.disks[0].journal
	w.write()
	w.fault = vfs.FailAt(vfs.OpTruncate, "barnabas-journal-*", 1, syscall.ENOSPC)
	if err := j.rotate(); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("%v, want ENOSPC", err)
	}
	w.fault = nil
	w.ok(j.takeDueRecoveryPoints())
	if n := w.journalBytes(); n != 0 {
		t.Errorf("%d bytes are left", n)
	}
	w.powerCut()
	w.expectRecords(0, 1)
}

// A log whose journal entries cannot be restored stays offline until the restore succeeds, in the same run or after
// a restart.
func TestJournalIsKeptUntilRestored(t *testing.T) {
	for _, cause := range []error{syscall.EMFILE, syscall.EACCES} {
		w := newJournalFixture(t)
		w.write()
		w.fault = func(o vfs.Op) error {
			if o.Kind == vfs.OpWrite && strings.HasPrefix(o.Path, "/a/x-0/") {
				return cause
			}
			return nil
		}
		w.powerCut()
		if _, err := w.Partition(model.Partition{Topic: "x"}); !errors.Is(err, cause) {
			t.Fatalf("%v, want %v", err, cause)
		}
		w.expectRecords(1, 1)
		if w.fault = nil; isShortage(cause) {
			w.ok(w.disks[0].recoverFromFullDisk())
		} else {
			w.ok(w.disks[0].journal.rotate())
			w.ok(w.Close(1))
			w.Replicas = nil
			w.powerCut()
		}
		w.expectRecords(0, 1)
		w.write()
		w.powerCut()
		w.expectRecords(0, 2)
	}
}

// If the journal cannot be read, no log in its directory is opened and the journal is kept.
func TestUnreadableJournalFailsStartup(t *testing.T) {
	w := newJournalFixture(t)
	w.write()
	w.kill()
	w.fault = vfs.FailAt(vfs.OpRead, "barnabas-journal-*", 1, syscall.EIO)
	if err := w.tryStart(); !errors.Is(err, syscall.EIO) || !slices.Contains(w.files("/a"), "barnabas-journal-0") {
		t.Errorf("%v, files %v", err, w.files("/a")[:10])
	}
}

// After a failed file system sync, syncs of single files may falsely succeed, so the journal must be kept.
func TestJournalIsKeptAfterFailedSync(t *testing.T) {
	f := func(name string, point func(w *journalFixture) error) {
		w := newJournalFixture(t)
		w.write()
		w.fault = vfs.FailAt(vfs.OpSyncFS, "*", 1, syscall.EIO)
		if err := point(w); !errors.Is(err, syscall.EIO) || w.journalBytes() <= 0 {
			t.Errorf("%s: the journal has %d bytes after %.100v", name, w.journalBytes(), err)
		}
	}
	f("keeper", func(w *journalFixture) error { return w.disks[0].journal.rotate() })
	f("release", func(w *journalFixture) error {
		j := &w.disks[0].journal
		return j.release(j.mu.current, keepBlocks)
	})
	f("stop", func(w *journalFixture) error {
		defer func() { w.Replicas = nil }()
		return w.Close(1)
	})
}

// The power fails after a future replica was renamed, while some records are only in the source directory's
// journal. The future replica must not be served just because that journal cannot be restored at the moment.
func TestInterruptedMoveWaitsForSourceJournal(t *testing.T) {
	for name, fault := range map[string]func(vfs.Op) error{
		"unread": vfs.FailAt(vfs.OpRead, "barnabas-journal-*", 1, syscall.EIO),
		"full": func(o vfs.Op) error {
			if o.Kind == vfs.OpWrite && strings.HasPrefix(o.Path, "/a/x-0/") {
				return syscall.ENOSPC
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := &journalFixture{fixture: newFixture(t, nil)}
			w.paths = []string{"/a", "/b"}
			w.optionHooks = append(w.optionHooks, func(o *Options) { o.JournalMinLogs = 1 })
			w.startOn(vfs.NewMem())
			w.create("x", 1)
			w.mustAppend("x", 0, 100, 1)
			w.flush()
			to := w.disks[1].dir
			copied, err := to.CreateFuture(partitionX0(), w.id("x"), w.random)
			w.ok(err)
			w.ok(to.PromoteFuture(copied, partitionX0(), w.disks[0].id()))
			w.fault = fault
			w.powerCut()
			if p, err := w.Partition(partitionX0()); err == nil {
				t.Errorf("it is served with %d records", p.Log().End())
			}
			w.fault = nil
			w.powerCut()
			if got := w.highWatermark("x", 0); got != 1 {
				t.Errorf("%d records", got)
			}
		})
	}
}
