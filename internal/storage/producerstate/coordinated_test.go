package producerstate

import (
	"errors"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/record"
)

func TestCoordinatorWritesOnlyForVerifiedProducers(t *testing.T) {
	s, p := New(Options{}), record.Producer{ID: 1, Epoch: 2}
	f := func(name string, epoch int16, unverified bool, want error) {
		t.Helper()
		if err := s.CheckCoordinated(record.Producer{ID: p.ID, Epoch: epoch}, unverified); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
	}
	s.Confirm(p.ID, p.Epoch, 1)
	f("unknown", 2, false, ErrInvalidTxnState)
	f("verification is off", 2, true, nil)
	guard, _ := s.Verify(time.Unix(1, 0), p, true)
	f("not confirmed yet", 2, false, ErrInvalidTxnState)
	s.Confirm(p.ID, p.Epoch, guard)
	f("confirmed", 2, false, nil)
	s.Apply(dataBatch(0, p, 1, true, 0))
	f("in its transaction", 2, false, nil)
	f("fenced", 1, true, ErrInvalidEpoch)
	s.Apply(marker(1, p.ID, p.Epoch, 0, record.Commit, 0))
	f("after its transaction", 2, false, ErrInvalidTxnState)
	guard, _ = s.Verify(time.Unix(2, 0), p, true)
	s.Apply(marker(2, p.ID, p.Epoch-1, 0, record.Abort, 0))
	s.Confirm(p.ID, p.Epoch, guard)
	f("a marker of another epoch has ended the verification", 2, false, ErrInvalidTxnState)
}

func TestOnlyAResetForgetsProducers(t *testing.T) {
	s, first := New(Options{}), dataBatch(0, record.Producer{ID: 1}, 1, false, 0)
	s.Apply(first)
	gap := dataBatch(1, record.Producer{ID: 1, Sequence: 5}, 1, false, 0)
	s.Apply(marker(1, -1, -1, 0, record.Commit, 0))
	if _, err := s.Check(gap, CheckOptions{Origin: Client}); !errors.Is(err, ErrOutOfOrderSequence) {
		t.Errorf("after another control batch: %v", err)
	}
	reset, err := ResetBatch(0)
	if err != nil {
		t.Fatal(err)
	}
	s.Apply(reset)
	if _, err := s.Check(gap, CheckOptions{Origin: Client}); err != nil {
		t.Errorf("after a reset: %v", err)
	}
}
