package commitlog

import (
	"bytes"
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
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
