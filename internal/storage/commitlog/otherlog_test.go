package commitlog

import (
	"bytes"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// The recovery point is stored under the partition's name, so it may be that of a log that has replaced this one for a while.
func TestRecoveryPointOfAnotherLogCutsNothing(t *testing.T) {
	fs := vfs.NewMem()
	l := mustOpen(t, fs, Options{})
	for range 3 {
		mustAppend(t, l, makeBatch(3, 20, 1, 1), 1)
	}
	want, _ := consume(l, 1<<20)
	original := store(t, fs, l)
	for position := int64(1); position < int64(len(want)); position++ {
		s := original.clone()
		s.recoveryPoint = RecoveryPoint{Offset: 1, Position: position}
		if got, err := consume(s.open(t), 1<<20); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("position %d: %d of %d bytes remain: %v", position, len(got), len(want), err)
		}
	}
}

func TestLogBelowStartOfAnotherLogIsSetAside(t *testing.T) {
	s := plainLog(t)
	s.recoveryPoint = RecoveryPoint{Start: 100, Segment: 100, Offset: 101, Position: batchBytes}
	if l := s.open(t); l.Start() != 100 || len(l.mu.aside) != 4 {
		t.Errorf("the log starts at %d, and has set aside %v", l.Start(), l.mu.aside)
	}
}

// With a wrong length and a wrong checksum, a batch looks like one that a crash has cut off.
func TestIntactBatchesAfterSeeminglyTornOneAreSetAside(t *testing.T) {
	s := plainLog(t)
	s.recoveryPoint = RecoveryPoint{}
	const inLength, inRecords = 9, 70
	s.flip(t, FileName(24, logSuffix), inLength*8)
	s.flip(t, FileName(24, logSuffix), inRecords*8)
	if l := s.open(t); l.End() != 24 || len(l.mu.aside) != 1 {
		t.Errorf("the log ends at %d, and has set aside %v", l.End(), l.mu.aside)
	}
}

func (s storedLog) byName() Options {
	return Options{RecoveryPoint: s.recoveryPoint, StoredByName: true}
}

// logOf returns a log of one batch.
func logOf(t *testing.T, batch []byte, epoch model.Epoch, start model.Offset) storedLog {
	fs := vfs.NewMem()
	l := mustOpen(t, fs, Options{})
	mustAppend(t, l, batch, epoch)
	if err := l.SetStart(start); err != nil {
		t.Fatal(err)
	}
	return store(t, fs, l)
}

func TestRecordsBelowStartOfAnotherLogAreSetAsideOnce(t *testing.T) {
	original := plainLog(t)
	all, _ := consume(original.clone().open(t), 1<<20)
	for start := model.Offset(1); start <= 34; start++ {
		for _, point := range []RecoveryPoint{
			logOf(t, makeBatch(40, 20, 1, 1), 9, start).recoveryPoint,
			{Start: start, Segment: start, Offset: start}, // Retention has emptied the other log.
		} {
			s := storedLog{original.fs.KillClone(), point}
			s = store(t, s.fs, mustOpen(t, s.fs, s.byName()))
			l := mustOpen(t, s.fs, s.byName())
			var aside []byte
			for _, file := range l.mu.aside {
				b, _ := vfs.ReadFile(s.fs, "/d/"+file.name, 1<<20)
				aside = append(aside, b...)
			}
			if last, _ := l.LastEpoch(); start > 32 && last != model.NoEpoch {
				t.Errorf("the log claims that epoch %d reaches offset %d", last, start)
			}
			segments := min(4, int(start+7)/8)
			if l.Start() != start || l.End() != max(start, 32) || !bytes.Equal(aside, all[:segments*4*batchBytes]) {
				t.Fatalf("%+v: the log has offsets %d to %d, and %v aside", point, l.Start(), l.End(), l.mu.aside)
			}
		}
	}
}

func TestOwnStartSetsNothingAside(t *testing.T) {
	for _, start := range []model.Offset{2, 5} {
		s := logOf(t, makeBatch(5, 20, 1, 1), 1, start)
		for _, o := range []Options{s.byName(), {Start: start, CopiedPoint: s.recoveryPoint, StoredByName: true, Replicated: true}} {
			if l := mustOpen(t, s.clone().fs, o); l.Start() != start || len(l.mu.aside) > 0 {
				t.Errorf("the log starts at %d, want %d, and has set aside %v", l.Start(), start, l.mu.aside)
			}
		}
	}
}

func TestStartCheckpointAloneErasesNothing(t *testing.T) {
	s := plainLog(t)
	f := func(isReplicated bool, start model.Offset, aside int) {
		t.Helper()
		l := mustOpen(t, s.clone().fs, Options{Start: 10, StoredByName: true, WrittenByKafka: true, Clean: true, Replicated: isReplicated})
		if l.Start() != start || len(l.mu.aside) != aside {
			t.Errorf("the log starts at %d, and has set aside %v", l.Start(), l.mu.aside)
		}
	}
	f(true, 0, 0)
	f(false, 10, 2)
	s.edit(t, EpochFile, func([]byte) []byte { return FormatEpochs([]EpochStart{{2, 10}, {3, 12}, {4, 24}}) }) // As Kafka trims it.
	f(true, 10, 0)
	f(false, 10, 0)
}

func TestLogOfTheSameSizeAsAnotherIsServed(t *testing.T) {
	s := logOf(t, makeBatch(5, 20, 1, 1), 1, 0)
	s.recoveryPoint = logOf(t, makeBatch(2, 20, 1, 1), 2, 0).recoveryPoint
	if l := mustOpen(t, s.fs, s.byName()); l.End() != 5 {
		t.Errorf("the log ends at %d", l.End())
	}
}

func TestSegmentDoesNotExpireByTheTimestampOfAnother(t *testing.T) {
	now := time.Now()
	s := logOf(t, makeBatch(5, 20, now.UnixMilli(), 1), 1, 0)
	s.recoveryPoint = logOf(t, makeBatch(5, 20, 1, 1), 1, 0).recoveryPoint
	l := mustOpen(t, s.fs, s.byName())
	seal(t, l)
	if err := s.fs.SetModTime(l.path(0, logSuffix), now.UnixMilli()); err != nil {
		t.Fatal(err)
	}
	if n, err := l.Retain(now, Retention{Age: time.Hour, Limit: l.End()}); n > 0 || err != nil {
		t.Errorf("retention has deleted %d segments: %v", n, err)
	}
}
