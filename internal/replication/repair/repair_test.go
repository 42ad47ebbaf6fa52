package repair_test

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

func TestRepairSkipsAReplicaWithoutUsableRecords(t *testing.T) {
	const compact, plain, unverified = "cleanup.policy=compact", "cleanup.policy=delete", -1
	for _, c := range []struct {
		name, policy, asked string
		alter               func(r *response)
	}{
		{"intact", compact, "2@25", func(*response) {}},
		{"a later batch is corrupt", compact, "2@25", func(r *response) { r.Records[batchBytes+70]++ }},
		{"corrupt", compact, "2@25 3@25", func(r *response) { r.Records[70]++ }},
		{"cut short", compact, "2@25 3@25", func(r *response) { r.Records = r.Records[:70] }},
		{"empty", compact, "2@25 3@25", func(r *response) { r.Records = nil }},
		{"an earlier batch", compact, "2@25 3@25", func(r *response) { record.Batch(r.Records).SetBaseOffset(24) }},
		{"an error", compact, "2@25 3@25", func(r *response) { unavailable(2, 25, r) }},
		{"compacted further", compact, "2@25 3@25", func(r *response) { r.Records, r.RemovedEndOffset = r.Records[batchBytes:], 26 }},
		{"Kafka", plain, "2@25", func(r *response) { r.CleanedEndOffset = unverified }},
		{"Kafka with a gap", plain, "2@25 3@25", func(r *response) { r.Records, r.CleanedEndOffset = r.Records[batchBytes:], unverified }},
		{"Kafka with compaction", compact, "2@25 3@25", func(r *response) { r.CleanedEndOffset = unverified }},
	} {
		w := newNode(t, c.policy)
		w.alter = func(from model.NodeID, _ int64, r *response) {
			if from == 2 {
				c.alter(r)
			}
		}
		if w.damage(25); !w.repair(0) || w.reassigned > 0 {
			t.Errorf("%s: the repair is not done, or has reassigned a replica that was not waiting", c.name)
		}
		w.expectRepaired(c.name)
		w.expectAsked(c.name, c.asked)
	}
}

func TestRepairSkipsAReplicaThatDoesNotRespondForThePartition(t *testing.T) {
	w := newNode(t)
	for i, r := range []*wire.FetchResponse{nil, {}, {Responses: make([]wire.FetchResponseFetchableTopicResponse, 1)}} {
		w.second = func() (wire.Response, error) {
			if r == nil {
				return nil, syscall.ECONNREFUSED
			}
			return r, nil
		}
		w.damage(25)
		w.repair(0)
		w.expectRepaired(fmt.Sprint("response ", i))
		w.expectAsked(fmt.Sprint("response ", i), "2@25 3@25")
	}
}

// Kafka does not report which tombstones it has removed, and that matters even after cleanup.policy has changed.
func TestLogThatWasOnceCompactedIsNotRepairedFromKafka(t *testing.T) {
	for _, c := range []struct{ removed, cleaned model.Offset }{{12, 0}, {0, 12}} {
		w := newNode(t, "cleanup.policy=delete")
		w.cleaned, w.alter = c.cleaned, func(_ model.NodeID, _ int64, r *response) { r.CleanedEndOffset = -1 }
		w.OK(w.x.Log().SetRemovedEnd(c.removed))
		if w.damage(25); w.repair(0) {
			t.Errorf("%+v: the log was repaired", c)
		}
		w.expectAsked("from Kafka", "2@25 3@25")
	}
}

func TestRepairAsksTheISRFirst(t *testing.T) {
	w := newNode(t)
	w.assign([]int32{1, 2, 3}, 1, 3)
	w.alter = unavailable
	w.damage(25)
	w.repair(0)
	w.expectAsked("all are unavailable", "3@25 2@25")
}

// Damaged batches may hold transaction markers, so a replica that has skipped some at startup must not lead until it has replayed them.
func TestRepairedReplicaResumes(t *testing.T) {
	w := newNode(t)
	disk := w.mem.KillClone()
	w.corrupt(disk, 25)
	files, err := disk.ReadDir(logDir)
	w.OK(err)
	for _, f := range files {
		if strings.HasSuffix(f.Name, ".snapshot") { // Without them, the startup replays the whole log.
			w.OK(disk.Remove(logDir + "/" + f.Name))
		}
	}
	w.x = w.Reopen(disk, w.x, commitlog.Options{Clean: true})
	expectWaiting := func(want bool) {
		t.Helper()
		if r, err := w.x.LogReport(); err != nil || r.Repairing != want || (w.reassigned == 0) != want {
			t.Fatalf("the replica waits for a repair: %t, was reassigned %d times, error %v", r.Repairing, w.reassigned, err)
		}
	}
	w.alter = unavailable
	w.repair(0)
	expectWaiting(true)
	w.alter = nil
	w.repair(1)
	expectWaiting(false)
	w.expectRepaired("after a restart")
}

// The other replicas have removed the records at the offsets in gone. Where they have removed a tombstone, the earlier offset stands for
// the record that it deleted.
func TestRepairFromReplicasThatAreCompactedDifferently(t *testing.T) {
	type state struct{ removed, cleaned model.Offset }
	for _, c := range []struct {
		name              string
		damaged           int
		gone              []int
		own, theirs, want state
		asked             string
	}{
		{"they have compacted less", 25, nil, state{0, 36}, state{0, 12}, state{0, 25}, "2@25"},
		{"they lack only earlier tombstones", 25, nil, state{0, 0}, state{12, 12}, state{0, 0}, "2@25"},
		{"they have compacted the record away", 25, []int{25}, state{0, 0}, state{0, 36}, state{0, 0}, "2@25"},
		{"the record is in the active segment", 48, []int{48}, state{0, 0}, state{0, 49}, state{0, 0}, "2@48"},
		{"they lack a tombstone that has done its work here", 25, []int{25}, state{0, 36}, state{36, 36}, state{26, 36}, "2@25"},
		{"they lack a tombstone for a record here", 25, []int{1, 25}, state{0, 0}, state{26, 26}, state{26, 0}, "2@25 3@25 2@0 2@12 2@24"},
		{"they have a record whose tombstone is gone here", 13, nil, state{40, 40}, state{0, 0}, state{13, 12}, "2@13 3@13 2@36 2@24 2@12"},
	} {
		w := newNode(t)
		w.cleaned = c.own.cleaned
		w.OK(w.x.Log().SetRemovedEnd(c.own.removed))
		w.alter = func(_ model.NodeID, offset int64, r *response) {
			r.Records, r.RemovedEndOffset, r.CleanedEndOffset = w.batches(offset, c.gone...), int64(c.theirs.removed), int64(c.theirs.cleaned)
		}
		w.damage(c.damaged)
		w.repair(0)
		w.expectRepaired(c.name, c.gone...)
		w.expectAsked(c.name, c.asked)
		if got := (state{w.x.Log().RemovedEnd(), w.cleaned}); got != c.want {
			t.Errorf("%s: the compaction state is %+v, want %+v", c.name, got, c.want)
		}
	}
}

// The other replica removes tombstones while they are being restored from it, so this one must still count them as removed.
func TestResyncStopsIfTheOtherReplicaCompactsMeanwhile(t *testing.T) {
	w := newNode(t)
	w.OK(w.x.Log().SetRemovedEnd(40))
	w.alter = func(_ model.NodeID, offset int64, r *response) {
		if offset == 24 {
			r.RemovedEndOffset = 30
		}
	}
	if w.damage(13); w.repair(0) || w.x.Log().RemovedEnd() != 40 || w.x.Err() != nil {
		t.Errorf("removed end %d, damage %v, error %v", w.x.Log().RemovedEnd(), w.x.Log().Damaged(), w.x.Err())
	}
}

// Damaged records are given up only at the start of the log, and only if every replica that could have had them has deleted them.
func TestRepairDeletesOnlyWhatTheOtherReplicasHaveDeleted(t *testing.T) {
	shorter := func(_ model.NodeID, _ int64, r *response) { r.ErrorCode = int16(wire.OffsetOutOfRange) }
	empty := func(_ model.NodeID, _ int64, r *response) { r.Records = nil }
	for _, c := range []struct {
		name          string
		damaged       int
		second, third func(model.NodeID, int64, *response)
		start         model.Offset
	}{
		{"both have deleted it", 0, deleted, deleted, 1},
		{"one is shorter", 0, deleted, shorter, 1},
		{"one is empty", 0, empty, deleted, 1},
		{"one is unavailable", 0, deleted, unavailable, 0},
		{"neither ever had it", 0, empty, shorter, 0},
		{"intact records precede it", 25, deleted, deleted, 0},
	} {
		w := newNode(t, "cleanup.policy=delete")
		w.alter = func(from model.NodeID, offset int64, r *response) {
			if from == 2 {
				c.second(from, offset, r)
			} else {
				c.third(from, offset, r)
			}
		}
		w.damage(c.damaged)
		if done := w.repair(0); done != (c.start > 0) || w.x.Log().Start() != c.start || w.x.Err() != nil {
			t.Errorf("%s: done %t, log start offset %d, error %v", c.name, done, w.x.Log().Start(), w.x.Err())
		}
	}
}

// A failed replica is discarded and replicated again. The last one in the ISR therefore fails only if its log has gone offline.
func TestReplicaFailsOnlyIfItCannotBeRepaired(t *testing.T) {
	otherEpoch := func(_ model.NodeID, _ int64, r *response) { record.Batch(r.Records).SetLeaderEpoch(7) }
	const plain, tiered = false, true
	for _, c := range []struct {
		name     string
		isTiered bool
		failures int
		prepare  func(w *node)
		fails    bool
	}{
		{"another epoch", plain, 0, func(w *node) { w.alter = otherEpoch }, true},
		{"alone in the ISR", plain, 0, func(w *node) { w.alter = otherEpoch; w.assign([]int32{1, 2}, 1) }, false},
		{"the others are unavailable", tiered, 100, func(w *node) { w.alter = unavailable }, false},
		{"just evicted by the others", tiered, 5, func(w *node) { w.alter = deleted }, false},
		{"long evicted by the others", tiered, 6, func(w *node) { w.alter = deleted }, true},
		{"the directory is gone", plain, 0, func(w *node) { w.alter = unavailable; w.OK(w.mem.RemoveAll(logDir)) }, true},
		{"the sync fails", plain, 0, func(w *node) { w.Fault = vfs.FailAt(vfs.OpSync, "*.log", 1, syscall.EIO); w.assign([]int32{1, 2}, 1) }, true},
	} {
		w := newNode(t, "cleanup.policy=delete")
		if w.damage(0); c.isTiered {
			topic := *w.x.Config()
			topic.Tiering.StorageID = model.UUID{1}
			w.x.Configure(&topic)
		}
		if c.prepare(w); w.repair(c.failures) || (w.x.Err() != nil) != c.fails || w.x.Log().Start() > 0 {
			t.Errorf("%s: log start offset %d, error %v", c.name, w.x.Log().Start(), w.x.Err())
		}
	}
}

func TestDamageOfTheOnlyReplicaIsReportedOnce(t *testing.T) {
	w := newNode(t)
	w.assign([]int32{1}, 1)
	w.damage(25)
	for failures := range 7 {
		if w.repair(failures) {
			t.Fatal("the repair is done")
		}
	}
	if d := w.scrubber.Damage(); len(d) != 1 || d[0].From != 25 || d[0].To != 26 || w.x.Err() != nil {
		t.Errorf("damage %+v, error %v", d, w.x.Err())
	}
	w.expectLogged("level=ERROR", 1)
	w.expectLogged("there is no other replica", 1)
	w.damage(1)
	w.damage(37)
	w.repair(0)
	w.expectLogged("there is no other replica", 3)
	if w.x = nil; !w.repair(0) || len(w.scrubber.Damage()) > 0 {
		t.Error("the damage of a deleted partition is remembered")
	}
}

func TestFailedDiskOrReplicaIsNotRepaired(t *testing.T) {
	w := newNode(t)
	w.damage(25)
	w.Failed = syscall.EIO
	if !w.repair(0) {
		t.Error("the repair of a failed disk is retried")
	}
	w.Failed = nil
	if w.x.Fail(syscall.EIO); !w.repair(0) {
		t.Error("the repair of an offline replica is retried")
	}
	w.expectAsked("after a failure", "")
}
