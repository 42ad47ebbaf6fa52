package commitlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// The log has the offsets 0 to 31, and lacks its first two segments, which end at 8 and 16.
func TestLogStartRisesOnlyToRecordedOffset(t *testing.T) {
	epochsFrom := func(start model.Offset) []byte {
		return FormatEpochs(epochsBetween([]EpochStart{{2, 0}, {3, 12}, {4, 24}}, start, 32))
	}
	for name, c := range map[string]struct {
		opts   Options
		epochs []byte
		start  model.Offset
	}{
		"copy":                            {Options{Replicated: true}, epochsFrom(0), 0},
		"copy without leader epochs":      {Options{Replicated: true}, nil, 0},
		"copy after retention":            {Options{Replicated: true, Start: 16}, epochsFrom(0), 16},
		"copy after partial retention":    {Options{Replicated: true, Start: 8}, epochsFrom(0), 8},
		"Kafka's after retention":         {Options{Replicated: true}, epochsFrom(16), 16},
		"Kafka's after partial retention": {Options{Replicated: true}, epochsFrom(8), 8},
		"mirror that begins with a gap":   {Options{Replicated: true, Mirrored: true}, epochsFrom(4), 0},
		"offline tool":                    {Options{KeepStart: true}, epochsFrom(0), 0},
	} {
		s := plainLog(t)
		s.remove(t, 0)
		s.remove(t, 8)
		err := s.fs.Remove("/d/" + EpochFile)
		if c.epochs != nil {
			err = vfs.WriteFile(s.fs, "/d/"+EpochFile, c.epochs)
		}
		if err != nil {
			t.Fatal(err)
		}
		c.opts.WrittenByKafka, c.opts.Clean = true, true
		isLost := c.start < 16
		if r, err := VerifyComplete(s.fs, "/d", c.opts); err != nil || len(r.Problems) > 0 != isLost {
			t.Errorf("%s: VerifyComplete returns %v, %v", name, r, err)
		}
		l := mustOpen(t, s.fs, c.opts)
		if damage := mustScrub(t, l); l.Start() != c.start || len(damage) > 0 != isLost {
			t.Errorf("%s: the log starts at %d, want %d; damage: %v", name, l.Start(), c.start, damage)
		}
	}
}

// The journal has the records of the missing segment, but Open uses it only where a power failure may have left a gap.
func TestVerifyReportsGapThatJournalDoesNotFill(t *testing.T) {
	for _, isCopy := range []bool{false, true} {
		s := plainLog(t)
		batches, err := vfs.ReadFile(s.fs, "/d/"+FileName(8, logSuffix), 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		s.remove(t, 8)
		opts := Options{Replicated: true, WrittenByKafka: isCopy, Journal: entryList{{From: 8, Epoch: 2, Batches: batches}}}
		if !isCopy {
			opts.RecoveryPoint = s.recoveryPoint
		}
		r, err := VerifyComplete(s.fs, "/d", opts)
		if damage := mustScrub(t, mustOpen(t, s.fs, opts)); err != nil || len(r.Problems) != 1 || len(damage) != 1 {
			t.Errorf("copy %v: VerifyComplete returns %v, %v; the scrubber finds %v", isCopy, r, err, damage)
		}
	}
}

// Below the recovery point, an empty segment without indexes may be the work of Kafka's cleaner. Above it, Open ends the log there.
func TestVerifyReportsEmptiedSegmentAboveRecoveryPoint(t *testing.T) {
	s := plainLog(t)
	s.remove(t, 8)
	if err := vfs.WriteFile(s.fs, "/d/"+FileName(8, logSuffix), nil); err != nil {
		t.Fatal(err)
	}
	opts := Options{HighWatermark: 32}
	r, err := VerifyComplete(s.fs, "/d", opts)
	if l := mustOpen(t, s.fs, opts); err != nil || len(r.Problems) != 1 || !l.Lost() {
		t.Errorf("VerifyComplete returns %v, %v; the log ends at %d", r, err, l.End())
	}
}

// The snapshot was the only record of the transactions that began in the uploaded segments.
func TestVerifyReportsLostSnapshotOfTieredLogWithoutSegments(t *testing.T) {
	fs := durableDir(t)
	l := mustOpen(t, fs, Options{})
	err := l.updateState(func(s *state) {
		s.TxnsEnd, s.Remote = 20, &remoteRecord{Remote: Remote{StorageID: model.UUID{1}, Start: 4, End: 16}}
	})
	if err = errors.Join(err, l.Close()); err != nil {
		t.Fatal(err)
	}
	storedLog{fs: fs}.remove(t, 0)
	opts := Options{Replicated: true, WrittenByKafka: true, Start: 16}
	r, err := VerifyComplete(fs, "/d", opts)
	l = mustOpen(t, fs, opts)
	if _, replayErr := l.ReplayFrom(func([]byte) error { return nil }); errors.Join(err, replayErr) != nil || l.Doubt() != lostSnapshot || len(r.Problems) != 1 {
		t.Errorf("VerifyComplete returns %v, %v; the log has the doubt %q, %v", r, err, l.Doubt(), replayErr)
	}
}

func TestEpochOfBatchAroundLogStartIsChecked(t *testing.T) {
	s := plainLog(t)
	if err := vfs.WriteFile(s.fs, "/d/"+EpochFile, FormatEpochs([]EpochStart{{2, 3}, {3, 12}, {4, 24}})); err != nil {
		t.Fatal(err)
	}
	const inLeaderEpoch = 12
	s.flip(t, FileName(0, logSuffix), (batchBytes+inLeaderEpoch)*8+1) // The second batch has the offsets 2 and 3.
	l := mustOpen(t, s.fs, Options{WrittenByKafka: true, Clean: true, Start: 3})
	if damage := mustScrub(t, l); len(damage) != 1 || damage[0].From != 2 {
		t.Errorf("damage: %+v", damage)
	}
}

func TestOnlyReplicaReportsMissingFirstSegment(t *testing.T) {
	s := plainLog(t)
	s.remove(t, 0)
	var events []Event
	l := mustOpen(t, s.fs, Options{RecoveryPoint: s.recoveryPoint, Events: func(e Event) { events = append(events, e) }})
	if l.Start() != 8 || !slices.ContainsFunc(events, func(e Event) bool { return e.Kind == EventStartRaised && e.End == 8 }) {
		t.Errorf("the log starts at %d after the events %v", l.Start(), events)
	}
}

// Whatever removes the .deleted files, the segments must not look lost to a later Open with the old recovery point.
func TestDeletedSegmentsDoNotLookLost(t *testing.T) {
	for _, removesFiles := range []bool{true, false} {
		s, now := plainLog(t), time.Now()
		l := s.open(t)
		_, err := l.Retain(now, Retention{Oldest: 1, Limit: l.End()})
		if err == nil && removesFiles {
			if err = l.RecordDeletions(now, 0, s.recoveryPoint); err == nil {
				_, err = l.DeleteExpired(now, 0)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			s = s.clone()
			l := mustOpen(t, s.fs, Options{RecoveryPoint: s.recoveryPoint, Replicated: true})
			if damage := mustScrub(t, l); l.Start() != 8 || len(damage) > 0 {
				t.Errorf("removesFiles=%v: the log starts at %d; damage: %v", removesFiles, l.Start(), damage)
			}
		}
	}
}

func TestDeletedCompactedSegmentDoesNotLookLost(t *testing.T) {
	s := plainLog(t)
	l := s.open(t)
	mustClean(t, l)
	if n, err := l.Retain(time.Now(), Retention{Oldest: 1, Limit: l.End()}); n != 1 || err != nil {
		t.Fatal(n, err)
	}
	after := mustOpen(t, s.clone().fs, Options{RecoveryPoint: s.recoveryPoint, Replicated: true})
	if damage := mustScrub(t, after); after.Start() != l.Start() || len(damage) > 0 {
		t.Errorf("the log starts at %d, want %d; damage: %v", after.Start(), l.Start(), damage)
	}
}

// Compaction removes the offsets 2 and 3, so the damage begins at 4, after the end of the last intact batch.
func TestReplaySkipsDamageAfterCompactedGap(t *testing.T) {
	fs := vfs.NewMem()
	l := mustOpen(t, fs, Options{SegmentBytes: 2 * batchBytes})
	for i := range 3 {
		mustAppend(t, l, keyedBatch(t, record.BuilderOptions{}, 1000, fmt.Sprintf("%d=00", 2*i), fmt.Sprintf("%d=00", 2*i+1)), 2)
		mustAppend(t, l, keyedBatch(t, record.BuilderOptions{}, 1000, "a=00", "b=00"), 2)
		seal(t, l)
	}
	mustClean(t, l)
	intact := store(t, fs, l)
	for name, damage := range map[string]func(storedLog){
		"deleted segment": func(s storedLog) { s.remove(t, 4) },
		"corrupt batch":   func(s storedLog) { s.flip(t, FileName(4, logSuffix), (batchBytes-2)*8) },
	} {
		s := intact.clone()
		damage(s)
		l := s.open(t)
		var replayed []model.Offset
		skips := 0
		err := l.Replay(t.Context(), 0, l.End(), func() { skips++ }, func(b record.Batch) error {
			replayed = append(replayed, b.BaseOffset())
			return nil
		})
		if want := []model.Offset{0, 8, 10}; err != nil || skips != 1 || !slices.Equal(replayed, want) {
			t.Errorf("%s: batches at %v, want %v; %d skips, %v", name, replayed, want, skips, err)
		}
	}
}

func TestMirroredGapDoesNotHideMissingSegment(t *testing.T) {
	fs := vfs.NewMem()
	l := mustOpen(t, fs, Options{})
	for _, base := range []model.Offset{3, 5, 7} {
		b := makeBatch(2, 10, 1, 1)
		binary.BigEndian.PutUint64(b, uint64(base))
		if _, err := l.AppendAt(b); err != nil {
			t.Fatal(err)
		}
		seal(t, l)
	}
	s := store(t, fs, l)
	opts := Options{RecoveryPoint: s.recoveryPoint, Replicated: true, Mirrored: true}
	mustBeUndamaged(t, mustOpen(t, s.clone().fs, opts), false)
	s.remove(t, 5)
	if damage := mustScrub(t, mustOpen(t, s.fs, opts)); len(damage) != 1 || damage[0].From != 5 || damage[0].To != 7 {
		t.Errorf("damage: %v", damage)
	}
}

func TestCopyWithoutLeaderEpochsRebuildsThem(t *testing.T) {
	s := plainLog(t)
	if err := s.fs.Remove("/d/" + EpochFile); err != nil {
		t.Fatal(err)
	}
	got, err := mustOpen(t, s.fs, Options{WrittenByKafka: true, Clean: true}).Epochs()
	if want := []EpochStart{{2, 0}, {3, 12}, {4, 24}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

// A transaction may begin in an earlier segment or in remote storage, and be aborted in a lost segment. Until that is
// repaired, the log must not claim that nothing was aborted.
func TestAbortsOfLostSegmentAreUnknown(t *testing.T) {
	for _, lost := range [][]model.Offset{{0, 3}, {3}} {
		s := transactionalLog(t)
		intact := s.clone().open(t)
		for _, base := range lost {
			s.remove(t, base)
		}
		l := mustOpen(t, s.fs, Options{RecoveryPoint: s.recoveryPoint, Replicated: true})
		mustScrub(t, l)
		if got, err := l.Aborted(0, 3); !errors.Is(err, ErrDamaged) {
			t.Errorf("without the segments %v: %v, %v", lost, got, err)
		}
		mustRepair(t, l, RepairOptions{Fetch: fetchFrom(intact)})
		if got, err := l.Aborted(0, 3); err != nil || len(got) != 1 {
			t.Errorf("after the repair of the segments %v: %v, %v", lost, got, err)
		}
	}
}

// The first segment had the timestamps 1000 to 1003, and the second has 1004 to 1007.
func TestMissingRecordsDoNotExpireEarly(t *testing.T) {
	for _, batches := range []int{0, 1, 4} {
		s := plainLog(t)
		s.edit(t, FileName(0, logSuffix), func(b []byte) []byte { return b[:batches*batchBytes] })
		l := s.open(t)
		starts := map[int64]model.Offset{1003: 0, 1004: 0, 1008: 16}
		if batches == 4 {
			starts[1004] = 8
		}
		for _, before := range []int64{1003, 1004, 1008} {
			_, err := l.Retain(time.UnixMilli(before).Add(time.Hour), Retention{Age: time.Hour, Limit: l.End()})
			if err != nil || l.Start() != starts[before] {
				t.Errorf("%d batches left, expiry before %d: the log starts at %d, want %d: %v", batches, before, l.Start(), starts[before], err)
			}
		}
	}
}
