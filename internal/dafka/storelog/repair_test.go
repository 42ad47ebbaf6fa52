package storelog

import (
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

func (h *harness) ok(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

func (h *harness) wait(d time.Duration) {
	h.now = h.now.Add(d)
	h.logs.Tick()
}

// flip damages the first segment of a log.
func (h *harness) flip(log string, at int64) { h.flipIn(log, ".log", at) }

func (h *harness) flipIn(log, suffix string, at int64) {
	f, err := h.mem.OpenWrite("/store/" + log + "/" + commitlog.FileName(0, suffix))
	h.ok(err)
	b := []byte{0}
	_, err = f.ReadAt(b, at)
	h.ok(err)
	_, err = f.WriteAt([]byte{b[0] ^ 0x40}, at)
	h.ok(errors.Join(err, f.Close()))
}

func (h *harness) expectGaps(p rfc46.Partition, want rfc46.Ranges) {
	h.Helper()
	if got := h.logs.Holding(p); !slices.Equal(got.Gaps, want) {
		h.Fatalf("holds %+v, want the gaps %v", got, want)
	}
}

// The scrub finds damage without a reader. The damaged bytes stay until the records are stored again.
func TestDamageBecomesGapUntilRepaired(t *testing.T) {
	h, p := newHarness(t, Options{Sync: true, Log: slog.New(slog.NewTextHandler(t.Output(), nil))}), part("a", "P")
	h.append(run(p, 0, 10), run(p, 10, 10), run(p, 20, 10))
	h.flip("a-0", h.find(p).Bytes()/2)
	for _, isRepaired := range []bool{false, true} {
		h.wait(scrubPause)
		if r, err := commitlog.Verify(h.mem, "/store/a-0"); err != nil || len(r.Problems) == 0 != isRepaired {
			t.Fatalf("repaired %v: %v, %v", isRepaired, r.Problems, err)
		}
		if !isRepaired {
			h.expectGaps(p, rfc46.Span(10, 20))
			h.append(run(p, 10, 10))
		}
	}
	h.append(run(p, 30, 10))
	if h.restart(); !h.logs.Unverified() {
		t.Error("verified before the scrub")
	}
	h.expect(p, 0, 0, 40)
	if h.wait(0); h.logs.Unverified() || h.logs.Stats().Damaged > 0 {
		t.Errorf("after the scrub: %+v", h.logs.Stats())
	}
}

func TestDamagedBaseOffsetDoesNotRenumberRecords(t *testing.T) {
	h, p := newHarness(t, Options{Sync: true}), part("a", "P")
	h.append(run(p, 0, 10))
	size := h.find(p).Bytes()
	h.append(run(p, 10, 10))
	h.flip("a-0", size+7)
	h.reopenOn(h.mem.KillClone()).expect(p, 0, 0, 10)
}

// The next batch would show that a base offset is too high, but it is damaged too.
func TestDamagedBaseOffsetBeforeDamageDoesNotRenumberRecords(t *testing.T) {
	for _, isKilled := range []bool{false, true} {
		h, p := newHarness(t, Options{Sync: true}), part("a", "P")
		h.append(run(p, 0, 10))
		size := h.find(p).Bytes()
		h.append(run(p, 10, 10), run(p, 20, 60), run(p, 80, 10))
		h.flip("a-0", 7)
		if h.flip("a-0", size+100); isKilled {
			h = h.reopenOn(h.mem.KillClone())
		}
		h.wait(scrubPause)
		h.expectGaps(p, rfc46.Span(0, 20))
		h.expect(p, 0, 20, 90)
	}
}

func TestDamagedLogExpiresDespiteItsTimeIndex(t *testing.T) {
	h, p := newHarness(t, Options{Sync: true, Age: time.Hour, SegmentBytes: 4000}), part("a", "P")
	h.mem.SetClock(func() int64 { return h.now.UnixMilli() })
	h.append(run(p, 0, 10), run(p, 10, 10), run(p, 20, 20))
	h.restart()
	h.flip("a-0", 100)
	h.flipIn("a-0", ".timeindex", 1)
	h.restart()
	for range 4 {
		h.wait(time.Hour)
	}
	if got := h.logs.Holding(p); got.Start != 40 {
		t.Errorf("holds %+v", got)
	}
}

func TestDamagedManifestRecordCostsOneLog(t *testing.T) {
	for damaged, topic := range []string{"a", "b"} {
		h := newHarness(t, Options{Sync: true})
		h.append(run(part("a", "P"), 0, 10))
		h.append(run(part("b", "P"), 0, 10))
		h.flip(datadir.StoreLog, h.logs.manifest.Size()/2*int64(damaged+1)-2)
		h.restart()
		h.append(run(part(topic, "P"), 0, 10))
		h.restart()
		for _, p := range []rfc46.Partition{part("a", "P"), part("b", "P")} {
			h.expect(p, h.find(p).Number, 0, 10)
		}
	}
}

// Earlier releases kept one log for each partition, with gaps before and between its batches.
func TestGapsOfEarlierReleaseAreFilled(t *testing.T) {
	h, p := newHarness(t, Options{Sync: true}), part("a", "P")
	e := &entry{Partition: p, first: model.NoOffset}
	h.ok(h.logs.assignNumbers([]*entry{e}))
	x, err := h.logs.createLog(e, 10)
	h.ok(errors.Join(err, h.logs.write(x, new(run(p, 10, 10))), h.logs.write(x, new(run(p, 30, 10)))))
	h.restart()
	h.wait(0)
	h.expectGaps(p, rfc46.Span(0, 10).Union(rfc46.Span(20, 30)))
	h.append(run(p, 0, 10), run(p, 20, 10))
	h.restart()
	h.expect(p, 0, 0, 40)
}

// Size retention counts all logs of a partition, and what it has deleted is no gap, even after a crash.
func TestRetentionSpansLogs(t *testing.T) {
	h, p := newHarness(t, Options{Sync: true, Bytes: 5000}), part("a", "P")
	h.append(run(p, 200, 100), run(p, 100, 100), run(p, 0, 50))
	h.wait(time.Minute)
	h = h.reopenOn(h.mem.KillClone())
	h.wait(0)
	h.expectGaps(p, nil)
	h.expect(p, 0, 200, 300)
}

func TestOnlyExpiredPartitionIsForgotten(t *testing.T) {
	h, old, young := newHarness(t, Options{Age: time.Hour}), part("a", "P"), part("a", "Q")
	h.append(run(old, 0, 10), run(old, 20, 10))
	h.wait(2 * time.Hour)
	h.append(run(young, 0, 10))
	h.logs.Forget([]rfc46.Partition{old, young})
	h.restart()
	if dirs, err := h.logs.dir.Logs(); err != nil || len(dirs) != 1 || len(h.logs.Partitions()) != 1 {
		t.Errorf("%v, %v", dirs, err)
	}
	h.expect(young, 2, 0, 10)
}

func TestDeletedLogGetsNoAppend(t *testing.T) {
	for dir, want := range map[string]uint64{"/store/a-0": 20, "/store": 10} {
		h, p := newHarness(t, Options{Sync: true}), part("a", "P")
		h.append(run(p, 0, 10))
		h.ok(h.mem.RemoveAll(dir))
		failed := h.logs.Append([]rfc46.Run{run(p, 10, 10)})
		if it := h.find(p); it.End() != want || it.oldest().End() != 10 {
			t.Errorf("without %s, %d records count as stored: %v", dir, it.End(), failed)
		}
	}
}

// No recovery point covers these segments, so nothing but the later ones shows that the first was once complete.
func TestShortenedSegmentCostsNoLaterOne(t *testing.T) {
	h, p := newHarness(t, Options{Sync: true, SegmentBytes: 2000}), part("a", "P")
	h.append(run(p, 0, 10), run(p, 10, 10), run(p, 20, 10))
	f, err := h.mem.OpenWrite("/store/a-0/" + commitlog.FileName(0, ".log"))
	h.ok(err)
	h.ok(errors.Join(f.Truncate(100), f.Close()))
	h = h.reopenOn(h.mem.KillClone())
	h.expectGaps(p, rfc46.Span(0, 10))
	h.expect(p, 0, 10, 30)
}

// zeroTail overwrites the last n bytes of a file with zeros.
func (h *harness) zeroTail(name string, n int64) {
	h.Helper()
	info, err := h.mem.Stat(name)
	h.ok(err)
	f, err := h.mem.OpenWrite(name)
	h.ok(err)
	_, err = f.WriteAt(make([]byte, n), info.Size-n)
	h.ok(errors.Join(err, f.Close()))
}

// A copy of the directory has no valid recovery point, so it cuts a log at zeros.
func TestRecordsThatFollowDamageSurviveACopy(t *testing.T) {
	h, p := newHarness(t, Options{Sync: true}), part("a", "P")
	h.append(run(p, 0, 10))
	size := h.find(p).Bytes()
	h.append(run(p, 10, 10))
	h.restart()
	h.zeroTail("/store/a-0/"+commitlog.FileName(0, ".log"), h.find(p).Bytes()-size)
	h.wait(scrubPause)
	h.append(run(p, 20, 10))
	backup := h.mem.KillClone()
	backup.MarkAsCopy()
	h.reopenOn(backup).expectGaps(p, rfc46.Span(10, 20))
}

func TestRecordsThatFollowADamagedRepairSurviveACopy(t *testing.T) {
	h, p := newHarness(t, Options{Sync: true}), part("a", "P")
	h.append(run(p, 0, 10))
	for i := range 2 {
		before := h.find(p).Bytes()
		h.append(run(p, 10, 10))
		size := h.find(p).Bytes() - before
		h.restart()
		h.zeroTail(h.find(p).pieces()[i].Dir()+"/"+commitlog.FileName(model.Offset(10*i), ".log"), size)
		h.wait(scrubPause)
	}
	h.append(run(p, 20, 10))
	backup := h.mem.KillClone()
	backup.MarkAsCopy()
	h.reopenOn(backup).expectGaps(p, rfc46.Span(10, 20))
}

func TestSplitAfterADeletedSegment(t *testing.T) {
	h, p := newHarness(t, Options{Sync: true, SegmentBytes: 1500}), part("a", "P")
	h.append(run(p, 0, 10), run(p, 10, 10), run(p, 20, 10))
	h.restart()
	h.ok(h.mem.Remove("/store/a-0/" + commitlog.FileName(10, ".log")))
	h.wait(scrubPause)
	h.logs.Split([]rfc46.Split{{Partition: p, Range: rfc46.Range{From: 20, To: 30}}})
	h.expect(p, 0, 0, 10)
	h.restart()
	h.expect(p, 0, 0, 10)
}

func TestDamagedBaseOffsetAfterDamageDoesNotRenumberRecords(t *testing.T) {
	for _, at := range []int64{5, 6, 7} {
		h, p := newHarness(t, Options{Sync: true}), part("a", "P")
		h.append(run(p, 0, 10), run(p, 10, 10))
		size := h.find(p).Bytes()
		h.append(run(p, 20, 10))
		h.flip("a-0", size-1)
		h.flip("a-0", size+at)
		h.reopenOn(h.mem.KillClone()).expect(p, 0, 0, 10)
	}
}

// The wrong offset is within the range of the damaged batches around it.
func TestDamagedBaseOffsetBetweenDamageDoesNotRenumberRecords(t *testing.T) {
	h, p := newHarness(t, Options{Sync: true}), part("a", "P")
	h.append(run(p, 0, 100))
	second := h.find(p).Bytes()
	h.append(run(p, 100, 1))
	third := h.find(p).Bytes()
	h.append(run(p, 101, 199), run(p, 300, 10))
	for _, at := range []int64{100, second + 7, third + 100} {
		h.flip("a-0", at)
	}
	h.wait(scrubPause)
	h.expect(p, 0, 300, 310)
}
