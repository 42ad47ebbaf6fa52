package replicas

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// A test suite creates and deletes small topics, with or without time for the maintenance in between.
func TestKeptTopicsGiveWayForInodes(t *testing.T) {
	for _, isMaintained := range []bool{true, false} {
		mem := vfs.NewMem()
		mem.SetInodes(500)
		w := newFixture(t, mem)
		w.start()
		var ids []model.TopicID
		for i := range 100 {
			name := fmt.Sprint("t", i)
			w.create(name, 1)
			w.mustAppend(name, 0, 100, 1)
			w.flush()
			ids, w.now = append(ids, w.keep(name)), w.now.Add(time.Second)
			if w.strays.Review(t.Context()); isMaintained {
				w.ok(w.disks[0].recoverFromFullDisk())
			}
		}
		w.create("wide", 20)
		w.mustAppend("wide", 19, 100, 1)
		var held []bool
		for _, id := range ids {
			_, ok := w.KeptLog(id, model.Partition{})
			held = append(held, ok)
		}
		if first := slices.Index(held, true); first <= 0 || first > 75 || slices.Contains(held[first:], false) {
			t.Errorf("maintained: %t; held: %v", isMaintained, held)
		}
	}
}

// Another program takes the last inodes, so that a checkpoint spends the reserve.
func TestLackOfInodesErasesOnlyWhatIsNeeded(t *testing.T) {
	mem := vfs.NewMem()
	mem.SetInodes(500)
	w := newFixture(t, mem)
	w.start()
	var last model.TopicID
	for range 20 {
		w.create("x", 1)
		last, w.now = w.keep("x"), w.now.Add(time.Second)
	}
	for i := 0; mem.MkdirAll(fmt.Sprint("/other", i)) == nil; i++ {
	}
	d := w.disks[0]
	w.ok(d.dir.WithReserve(func() error { return mem.MkdirAll("/last") }))
	w.ok(d.recoverFromFullDisk())
	if _, ok := w.KeptLog(last, model.Partition{}); !ok || d.dir.RejectsAppends() {
		t.Errorf("the newest log is kept: %t; appends are rejected: %t", ok, d.dir.RejectsAppends())
	}
}

func TestReviewSkipsKeptTopicsUntilTheyAreErased(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.start()
	const logs = 200
	w.create("x", logs)
	id, review := w.keep("x"), func() { w.strays.Review(t.Context()) }
	review()
	if n := testing.AllocsPerRun(10, review); n >= logs {
		t.Errorf("%v allocations", n)
	}
	w.apply(w.tracker.Image().PurgeRecords(id)...)
	if review(); w.strays.Bytes(w.disks[0]) > 0 {
		t.Error("the logs outlast their topic")
	}
}

// Some producers give up before the next maintenance.
func TestKeptTopicsGiveWayToABurstOfRolls(t *testing.T) {
	mem := vfs.NewMem()
	mem.SetInodes(500)
	w := newFixture(t, mem)
	w.start()
	w.create("live", 1)
	var last model.TopicID
	for range 100 {
		w.create("x", 1)
		last, w.now = w.keep("x"), w.now.Add(time.Second)
	}
	for range 50 {
		w.mustAppend("live", 0, 100, 1)
		w.ok(w.lookup(model.Partition{Topic: "live"}).Roll())
	}
	if _, ok := w.KeptLog(last, model.Partition{}); !ok {
		t.Error("the newest log was erased")
	}
}
