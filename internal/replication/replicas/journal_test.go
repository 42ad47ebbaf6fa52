package replicas

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// journalWorld has a topic of many partitions, on a disk that counts its syncs and fails on demand.
type journalWorld struct {
	*world
	mem   *vfs.Mem
	syncs atomic.Int64
	fault func(vfs.Op) error
}

const journalParts = 200

func newJournalWorld(t *testing.T) *journalWorld {
	w := &journalWorld{world: newWorld(t, nil)}
	w.startOn(vfs.NewMem())
	w.create("x", journalParts)
	return w
}

func (w *journalWorld) startOn(mem *vfs.Mem) {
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

// write gives each partition a record, and has it acknowledged.
func (w *journalWorld) write() {
	w.t.Helper()
	for i := range int32(journalParts) {
		w.mustAppend("x", i, 100, 1)
	}
	w.flush()
}

// worst is a power cut that keeps nothing but what was synced.
type worst struct{}

func (worst) Uint64() uint64 { return 1<<53 - 1 }

func (w *journalWorld) powerCut() {
	w.t.Helper()
	left := w.mem.CrashClone(rand.New(worst{}))
	w.drop()
	w.startOn(left)
}

func (w *journalWorld) has(from int32, records model.Offset) {
	w.t.Helper()
	for i := from; i < journalParts; i++ {
		if got := w.committed("x", i); got != records {
			w.t.Fatalf("x-%d has %d records, want %d", i, got, records)
		}
	}
}

// journalBytes is what the files of the journal hold, -1 if there are none.
func (w *journalWorld) journalBytes() int64 {
	bytes := int64(-1)
	for _, name := range w.files("/a") {
		if info, err := w.mem.Stat("/a/" + name); err == nil && strings.HasPrefix(name, "barnabas-journal") {
			bytes = max(bytes, 0) + info.Size
		}
	}
	return bytes
}

// Small appends to many logs cost one sync of one file, and outlive a power cut. The journal is emptied with the
// marks, and gone after a start and after a stop.
func TestJournal(t *testing.T) {
	w := newJournalWorld(t)
	before := w.syncs.Load()
	w.write()
	w.write()
	if n := w.syncs.Load() - before; n != 2 {
		t.Errorf("%d syncs for two groups", n)
	}
	w.has(0, 2)
	if info, _ := w.mem.CrashClone(rand.New(worst{})).Stat("/a/x-0/00000000000000000000.log"); info.Size > 0 {
		t.Fatal("the logs were synced, so this test shows nothing")
	}
	w.powerCut()
	if w.has(0, 2); w.journalBytes() >= 0 {
		t.Error("a start leaves the journal")
	}
	w.powerCut()
	w.write()
	w.ok(w.disks[0].journal.turn())
	if n := w.journalBytes(); n != 0 {
		t.Errorf("%d bytes after the marks", n)
	}
	w.powerCut()
	w.has(0, 3)

	w.write()
	w.ok(w.Close(1))
	if w.Replicas = nil; w.journalBytes() >= 0 {
		t.Error("a stop leaves the journal")
	}
	w.powerCut()
	w.has(0, 4)
}

// Logs that rely on the journal are marked after a minute, or when it has grown large; the others as often as ever.
func TestJournalTurns(t *testing.T) {
	w := newJournalWorld(t)
	w.create("large", 1)
	d := w.disks[0]
	marked := func(topic string) model.Offset { return d.marks.written(model.Partition{Topic: topic}).Offset }
	w.mustAppend("large", 0, maxGain, 1)
	w.write()
	w.now = w.now.Add(markEvery)
	w.ok(d.journal.renew())
	if marked("x") != 0 || marked("large") != 1 {
		t.Errorf("marks at %d and %d, want 0 and 1", marked("x"), marked("large"))
	}
	w.now = w.now.Add(turnEvery)
	w.ok(d.journal.renew())
	if marked("x") != 1 || w.journalBytes() != 0 {
		t.Errorf("after a minute: mark at %d, journal of %d bytes", marked("x"), w.journalBytes())
	}
	for w.journalBytes() < turnBytes {
		for i := range int32(journalParts) {
			w.mustAppend("x", i, maxGain-200, 1)
		}
		w.flush()
	}
	w.ok(d.journal.renew())
	if n := w.journalBytes(); n != 0 {
		t.Errorf("%d bytes are left of a large journal", n)
	}
}

// Few logs, and much for each of many, are synced where they are.
func TestJournalIsForManySmallAppends(t *testing.T) {
	w := newJournalWorld(t)
	for _, load := range []struct{ logs, bytes int }{{journalFrom - 1, 100}, {2 * journalFrom, maxGain}} {
		for i := range int32(load.logs) {
			w.mustAppend("x", i, load.bytes, 1)
		}
		if w.flush(); w.journalBytes() >= 0 {
			t.Errorf("%+v went to the journal", load)
		}
	}
}

// Logs that get no mark soon are synced before the journal forgets them.
func TestJournalWithoutMarks(t *testing.T) {
	w := newJournalWorld(t)
	w.remove("x")
	w.create("x", journalParts, "durability=os", "flush.messages=1")
	w.write()
	w.ok(w.disks[0].journal.turn())
	if n := w.journalBytes(); n != 0 {
		t.Errorf("%d bytes are left", n)
	}
	w.powerCut()
	w.has(0, 1)
}

// What the journal has of a deleted topic does not come into one of the same name.
func TestJournalOfDeletedTopic(t *testing.T) {
	w := newJournalWorld(t)
	w.write()
	w.remove("x")
	w.create("x", journalParts)
	w.powerCut()
	w.has(0, 0)
}

// Where the journal finds no space the logs are synced.
func TestJournalOnFullDisk(t *testing.T) {
	w := newJournalWorld(t)
	w.write()
	w.fault = vfs.FailAt(vfs.OpWrite, "barnabas-journal-*", 1, vfs.ShortWrite{N: 500, Err: syscall.ENOSPC})
	w.write()
	w.fault = nil
	w.write()
	w.powerCut()
	w.has(0, 3)
}

// A log that cannot get its records back is offline, and gets them when it can: in this life, or in a later one.
func TestJournalOutlivesWhatCannotBeRestored(t *testing.T) {
	for _, cause := range []error{syscall.EMFILE, syscall.EACCES} {
		w := newJournalWorld(t)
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
		w.has(1, 1)
		if w.fault = nil; isShortage(cause) {
			w.ok(w.disks[0].regainSpace())
		} else {
			w.ok(w.disks[0].journal.turn())
			w.ok(w.Close(1))
			w.Replicas = nil
			w.powerCut()
		}
		w.has(0, 1)
		w.write()
		w.powerCut()
		w.has(0, 2)
	}
}

// A journal that cannot be read keeps all logs of its directory closed, and stays.
func TestJournalUnread(t *testing.T) {
	w := newJournalWorld(t)
	w.write()
	w.drop()
	w.fault = vfs.FailAt(vfs.OpRead, "barnabas-journal-*", 1, syscall.EIO)
	if err := w.tryStart(); !errors.Is(err, syscall.EIO) || !slices.Contains(w.files("/a"), "barnabas-journal-0") {
		t.Errorf("%v, files %v", err, w.files("/a")[:10])
	}
}

// When a sync of the whole disk has failed, those of single files may lie: the journal is all that is sure.
func TestJournalOutlivesFailedMarks(t *testing.T) {
	f := func(name string, mark func(w *journalWorld) error) {
		w := newJournalWorld(t)
		w.write()
		w.fault = vfs.FailAt(vfs.OpSyncFS, "*", 1, syscall.EIO)
		if err := mark(w); !errors.Is(err, syscall.EIO) || w.journalBytes() <= 0 {
			t.Errorf("%s: the journal has %d bytes after %.100v", name, w.journalBytes(), err)
		}
	}
	f("keeper", func(w *journalWorld) error { return w.disks[0].journal.turn() })
	f("stop", func(w *journalWorld) error {
		defer func() { w.Replicas = nil }()
		return w.Close(1)
	})
}

// The power fails when a copy has the partition's name, and lacks what only the journal of the old place has. It is not
// the partition because that cannot be had at the moment.
func TestJournalOfPlaceThatIsLeft(t *testing.T) {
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
			w := &journalWorld{world: newWorld(t, nil)}
			w.paths = []string{"/a", "/b"}
			w.change = append(w.change, func(o *Options) { o.JournalFrom = 1 })
			w.startOn(vfs.NewMem())
			w.create("x", 1)
			w.mustAppend("x", 0, 100, 1)
			w.flush()
			to := w.disks[1].dir
			copied, err := to.CreateFuture(x0(), w.id("x"), w.random)
			w.ok(err)
			w.ok(to.Promote(copied, x0(), w.disks[0].id()))
			w.fault = fault
			w.powerCut()
			if p, err := w.Partition(x0()); err == nil {
				t.Errorf("it is served with %d records", p.Log().End())
			}
			w.fault = nil
			w.powerCut()
			if got := w.committed("x", 0); got != 1 {
				t.Errorf("%d records", got)
			}
		})
	}
}
