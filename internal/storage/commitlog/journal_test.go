package commitlog

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// journalSim is a log and its journal entries. Each batch is identified by its timestamp.
type journalSim struct {
	t       *testing.T
	rng     *rand.Rand
	mem     *vfs.Mem
	log     *Log
	entries []JournalEntry
	epoch   model.Epoch
	// batchAt maps each offset to its batch, and predecessor maps each batch to the one it was appended after.
	batchAt     []int64
	predecessor map[int64]int64
	during      func() // Called once, before the next rename.
}

// The test runs random appends, syncs, truncations and deletions, and then cuts the power. The log and its journal
// must hold everything that was reported durable, and each batch must follow the batch that it was appended after.
func TestJournalSimulation(t *testing.T) {
	for seed := range seeds.Each(t, 300) {
		w := &journalSim{t: t, rng: rand.New(rand.NewPCG(seed, 1)), mem: vfs.NewMem(), predecessor: map[int64]int64{}}
		if err := w.mem.MkdirAll("/d"); err != nil || w.mem.SyncDir("/") != nil {
			t.Fatal(err)
		}
		fs := vfs.NewFaulty(w.mem, func(o vfs.Op) error {
			if f := w.during; f != nil && o.Matches(vfs.OpRename, "*.log.deleted") {
				w.during = nil
				var other sync.WaitGroup // Another goroutine, which holds none of the log's locks.
				other.Go(f)
				other.Wait()
			}
			return nil
		})
		w.log = mustOpen(t, fs, Options{SegmentBytes: 1000})
		for range 60 {
			if w.step(); t.Failed() {
				t.Fatalf("seed %d", seed)
			}
		}
		w.log.Close()
	}
}

func (w *journalSim) ok(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *journalSim) step() {
	l := w.log
	switch w.rng.IntN(16) {
	default:
		w.append()
	case 0, 1, 2, 3:
		w.sync(nil)
	case 4:
		w.ok(l.Sync())
	case 5:
		w.truncate()
	case 6:
		w.sync(w.truncate)
	case 7:
		w.during = func() {
			w.append()
			w.ok(l.Sync())
			w.crash()
		}
		_, err := l.Retain(testNow, Retention{All: true, Limit: l.SyncedEnd()})
		w.during = nil
		w.ok(err)
	case 8:
		if l.IsSyncedBelow(l.SyncedEnd()) {
			w.entries = nil
		}
	case 9, 10:
		w.crash()
	}
}

func (w *journalSim) append() {
	id, n := int64(len(w.predecessor)+1), 1+w.rng.IntN(2)
	if w.predecessor[id] = 0; len(w.batchAt) > 0 {
		w.predecessor[id] = w.batchAt[len(w.batchAt)-1]
	}
	mustAppend(w.t, w.log, makeBatch(n, w.rng.IntN(200), id, 1), w.epoch)
	w.batchAt = append(w.batchAt, slices.Repeat([]int64{id}, n)...)
}

// truncate truncates the log, as for a leader with diverging records.
func (w *journalSim) truncate() {
	w.ok(w.log.Truncate(max(w.log.Start(), w.log.End()-model.Offset(w.rng.IntN(6))), ReasonElection))
	w.batchAt = w.batchAt[:w.log.End()]
	w.epoch++
}

// sync syncs the log, through a journal entry if possible. between is called after the entry is taken.
func (w *journalSim) sync(between func()) {
	s, err := w.log.BeginSync()
	w.ok(err)
	journalEntry, ok := s.JournalEntry(nil, 700)
	if between != nil {
		between()
	}
	if ok {
		w.entries = append(w.entries, journalEntry)
		s.Journaled()
	} else {
		err = s.Flush()
	}
	w.ok(w.log.FinishSync(s, err))
}

// crash checks what a power failure would leave now.
func (w *journalSim) crash() {
	l, err := Open(w.mem.CrashClone(w.rng), "/d", Options{Journal: entryList(w.entries)})
	w.ok(err)
	defer l.Close()
	durable := w.log.SyncedEnd()
	if l.End() < durable || l.Start() > w.log.Start() {
		w.t.Errorf("[%d, %d) was recovered, [%d, %d) was durable", l.Start(), l.End(), w.log.Start(), durable)
	}
	last := int64(-1)
	w.ok(l.Scan(l.Start(), func(b record.Batch) error {
		id := b.MaxTimestamp()
		if b.BaseOffset() < durable && w.batchAt[b.BaseOffset()] != id || last >= 0 && w.predecessor[id] != last {
			w.t.Errorf("batch %d is at %d, after batch %d", id, b.BaseOffset(), last)
		}
		last = id
		return nil
	}))
}

// syncToJournal syncs a log as the flusher does, and appends the journal entry, if any.
func syncToJournal(t *testing.T, l *Log, entries []JournalEntry) []JournalEntry {
	t.Helper()
	w := &journalSim{t: t, log: l, entries: entries}
	w.sync(nil)
	return w.entries
}

// checkAfterCrashes verifies that an offset range survives many simulated power failures once the journal is
// restored.
func checkAfterCrashes(t *testing.T, mem *vfs.Mem, o Options, entries []JournalEntry, from, to model.Offset) {
	t.Helper()
	o.Journal = entryList(entries)
	for seed := range uint64(100) {
		l := mustOpen(t, mem.CrashClone(rand.New(rand.NewPCG(seed, 2))), o)
		next := from
		err := l.Scan(max(l.Start(), min(from, l.End())), func(b record.Batch) error {
			if b.BaseOffset() == next {
				next = b.End()
			}
			return nil
		})
		if err != nil || next < to {
			t.Fatalf("seed %d: offset %d is lost (%v)", seed, next, err)
		}
	}
}

func durableDir(t *testing.T) *vfs.Mem {
	mem := vfs.NewMem()
	if err := errors.Join(mem.MkdirAll("/d"), mem.SyncDir("/")); err != nil {
		t.Fatal(err)
	}
	return mem
}

// The first sync after a roll must sync the files. Without a recovery point, recovery assumes that a gap between
// segments comes from compaction and continues past it. No journal entry could then fill the gap.
func TestFirstSyncAfterRollBypassesJournal(t *testing.T) {
	mem := durableDir(t)
	l := mustOpen(t, mem, Options{})
	mustAppend(t, l, makeBatch(1, 100, 1, 1), 0)
	entries := syncToJournal(t, l, nil)
	if err := l.Roll(); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, l, makeBatch(1, 100, 2, 1), 0)
	checkAfterCrashes(t, mem, Options{WrittenByKafka: true}, syncToJournal(t, l, entries), 0, 2)
}

// With durability=os no sync follows a roll, but the new segment's name may become durable.
func TestJournalIsRestoredBeforeAnUnsyncedSegment(t *testing.T) {
	for unjournaled := range 2 {
		mem := durableDir(t)
		l := mustOpen(t, mem, Options{})
		mustAppend(t, l, makeBatch(3, 100, 1, 1), 0)
		entries := syncToJournal(t, l, nil)
		for range unjournaled {
			mustAppend(t, l, makeBatch(1, 100, 2, 1), 1)
		}
		if err := errors.Join(l.Roll(), mem.SyncDir("/d")); err != nil || len(entries) != 1 {
			t.Fatal(len(entries), err)
		}
		mustAppend(t, l, makeBatch(1, 100, 3, 1), 1)
		checkAfterCrashes(t, mem, Options{}, entries, 0, 3)
		checkAfterCrashes(t, mem, Options{Replicated: true, Mirrored: true, HighWatermark: l.End()}, entries, 0, 3)
	}
}

// The journal may still hold records that a shortened segment has lost below the recovery point. Restoring them makes
// the segment as long as the recovery point says, but the leader epochs must still be recovered from the batches.
func TestRestoreBelowRecoveryPoint(t *testing.T) {
	mem := durableDir(t)
	l := mustOpen(t, mem, Options{})
	var entries []JournalEntry
	for epoch := range model.Epoch(10) {
		mustAppend(t, l, makeBatch(1, 100, 1, 1), epoch)
		entries = syncToJournal(t, l, entries)
	}
	s := store(t, mem, l)
	s.edit(t, FileName(0, logSuffix), func(b []byte) []byte { return b[:len(b)/2] })
	l = mustOpen(t, mem, Options{RecoveryPoint: s.recoveryPoint, Journal: entryList(entries)})
	if err := errors.Join(l.Sync(), l.Close()); err != nil {
		t.Fatal(err)
	}
	l = s.open(t)
	if epoch, err := l.EpochAt(9); l.End() != 10 || epoch != 9 || err != nil {
		t.Errorf("the log ends at %d in leader epoch %d, want 10 and 9: %v", l.End(), epoch, err)
	}
	if !l.Lost() {
		t.Error("the loss is not reported")
	}
	mustBeUndamaged(t, l, true)
}

// A log that the journal makes whole again may lead at once, so it must not forget what was deleted or uploaded.
func TestRestoreKeepsTheLogStartOffset(t *testing.T) {
	for _, isTiered := range []bool{false, true} {
		mem := durableDir(t)
		l := mustOpen(t, mem, Options{})
		var entries []JournalEntry
		for range 10 {
			mustAppend(t, l, makeBatch(1, 100, 1, 1), 0)
			entries = syncToJournal(t, l, entries)
		}
		err := l.UpdateRemote(func(r *Remote) bool {
			r.StorageID, r.End = model.UUID{1}, 9
			return isTiered
		})
		if err := errors.Join(err, l.SetLogStart(7), l.StoreStart()); err != nil {
			t.Fatal(err)
		}
		uploaded := l.Remote().End
		store(t, mem, l).edit(t, FileName(0, logSuffix), func(b []byte) []byte { return b[:len(b)/2] })
		for _, journal := range [][]JournalEntry{entries, nil} {
			l = mustOpen(t, mem, Options{Journal: entryList(journal)})
			if l.LogStart() != 7 || l.Remote().End != uploaded || l.End() != 10 {
				t.Errorf("tiered %t: the log has offsets %d to %d, and is uploaded up to %d, want 7, 10 and %d",
					isTiered, l.LogStart(), l.End(), l.Remote().End, uploaded)
			}
			if err := errors.Join(l.Sync(), l.Close()); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// A follower's next batch may be so far ahead that its segment does not begin at the old log end offset.
func TestJournalWithWideOffsetGap(t *testing.T) {
	mem := durableDir(t)
	l := mustOpen(t, mem, Options{})
	mustAppend(t, l, makeBatch(1, 100, 1, 1), 0)
	far := makeBatch(1, 100, 2, 1)
	far.SetBaseOffset(1 << 32)
	if _, err := l.AppendAt(far); err != nil {
		t.Fatal(err)
	}
	checkAfterCrashes(t, mem, Options{}, syncToJournal(t, l, nil), 1<<32, 1<<32+1)
}

// Retention keeps a segment that depends on the journal, even one that was sealed after retention's first check.
func TestRetainKeepsJournaledSegmentAfterRoll(t *testing.T) {
	var (
		mem     = durableDir(t)
		l       *Log
		entries []JournalEntry
		next    func(vfs.Op) bool // Called at each operation until it returns true.
	)
	l = mustOpen(t, vfs.NewFaulty(mem, func(o vfs.Op) error {
		if f := next; f != nil {
			next = nil
			var other sync.WaitGroup // Another goroutine, which holds none of the log's locks.
			other.Go(func() {
				if !f(o) {
					next = f
				}
			})
			other.Wait()
		}
		return nil
	}), Options{})
	seal := func() {
		mustAppend(t, l, makeBatch(1, 100, 1, 1), 0)
		entries = append(entries, JournalEntry{From: l.End() - 1, Batches: readAll(t, l, l.End()-1, l.End(), 1000)})
		s, err := l.BeginSync()
		s.Journaled()
		if err := errors.Join(l.FinishSync(s, err), l.Roll()); err != nil {
			t.Error(err)
		}
	}
	seal()
	var left *vfs.Mem
	next = func(vfs.Op) bool { // Retain syncs the first segment.
		seal()
		next = func(o vfs.Op) bool {
			if !o.Matches(vfs.OpRename, "*.log.deleted") {
				return false
			}
			mustAppend(t, l, makeBatch(1, 100, 1, 1), 0)
			if err := l.Sync(); err != nil {
				t.Error(err)
			}
			left = mem.CrashClone(rand.New(loseAllUnsynced{}))
			return true
		}
		return true
	}
	if _, err := l.Retain(testNow, Retention{All: true, Limit: 2}); err != nil || left == nil {
		t.Fatalf("nothing was deleted (%v)", err)
	}
	checkAfterCrashes(t, left, Options{}, entries, 2, 3)
}

// loseAllUnsynced is a random source that makes a crash keep only synced data.
type loseAllUnsynced struct{}

func (loseAllUnsynced) Uint64() uint64 { return 1<<53 - 1 }

// cleanPages simulates a disk after a failed sync of its only segment. Readers get the bytes from the page cache,
// but the pages are marked clean and reach the disk only if they are written again.
type cleanPages struct {
	vfs.FS
	cache []byte
}

type cleanFile struct {
	vfs.File
	cache []byte
}

func (c cleanPages) OpenWrite(name string) (vfs.File, error) {
	f, err := c.FS.OpenWrite(name)
	if err != nil || filepath.Ext(name) != logSuffix {
		return f, err
	}
	return cleanFile{f, c.cache}, nil
}

func (f cleanFile) ReadAt(b []byte, at int64) (int, error) {
	return bytes.NewReader(f.cache).ReadAt(b, at)
}

// After a failed sync the process restarts with the same page cache. The log then appears to have the journaled
// records, although they are not on disk.
func TestJournalIsRestoredAfterFailedSync(t *testing.T) {
	mem := durableDir(t)
	l := mustOpen(t, mem, Options{})
	var entries []JournalEntry
	for range 3 {
		mustAppend(t, l, makeBatch(1, 100, 1, 1), 0)
		entries = syncToJournal(t, l, entries)
	}
	cache := readAll(t, l, 0, 3, 1000)
	if err := errors.Join(l.Close(), vfs.WriteFile(mem, l.path(0, logSuffix), make([]byte, len(cache)))); err != nil {
		t.Fatal(err)
	}
	l = mustOpen(t, cleanPages{mem, cache}, Options{Journal: entryList(entries)})
	if err := l.Sync(); err != nil {
		t.Fatal(err)
	}
	checkAfterCrashes(t, mem, Options{}, nil, 0, 3)
}

// entryList is a Journal in memory.
type entryList []JournalEntry

func (l entryList) Len() int                          { return len(l) }
func (l entryList) From(i int) model.Offset           { return l[i].From }
func (l entryList) Entry(i int) (JournalEntry, error) { return l[i], nil }

type countingJournal struct {
	entryList
	reads int
}

func (j *countingJournal) Entry(i int) (JournalEntry, error) {
	j.reads++
	return j.entryList.Entry(i)
}

func TestRecoveryReadsOnlyTheEntriesThatTheLogLacks(t *testing.T) {
	var all entryList
	for o := range model.Offset(20) {
		b := makeBatch(1, 100, 1, 1)
		b.SetBaseOffset(o)
		b.SetLeaderEpoch(0)
		all = append(all, JournalEntry{From: o, Batches: b})
	}
	mem, journal := vfs.NewMem(), &countingJournal{entryList: all}
	mustOpen(t, mem, Options{Journal: all[:17]})
	if l := mustOpen(t, mem.KillClone(), Options{Journal: journal}); l.End() != 20 || journal.reads != 3 {
		t.Errorf("the log ends at %d, after %d reads", l.End(), journal.reads)
	}
}
