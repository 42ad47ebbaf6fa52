package producerstate

import (
	"bytes"
	"encoding/binary"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

func stateAfter(all ...record.Batch) *State {
	s := New(Options{})
	for _, b := range all {
		s.Apply(b)
	}
	return s
}

func TestRareBatches(t *testing.T) {
	data := func(id model.ProducerID, sequence int32, n int, txn bool) record.Batch {
		return dataBatch(0, record.Producer{ID: id, Sequence: sequence}, n, txn, 1000)
	}
	first, open, commit := data(1, 0, 2, false), data(1, 0, 2, true), marker(2, 1, 0, 0, record.Commit, 1000)
	isNew := func(s *State, b record.Batch, o CheckOptions) bool {
		v, err := s.Check(b, o)
		return err == nil && !v.Duplicate
	}
	isRejected := func(s *State, b record.Batch, o CheckOptions) bool { _, err := s.Check(b, o); return err != nil }
	isOpen := func(s *State) bool { _, ok := s.OldestOpen(); return ok }
	emptied := record.Batch(bytes.Clone(commit))
	clear(emptied[record.HeaderSize-4:]) // The header ends with the count of records.
	onlyMarked := stateAfter(marker(0, 1, noEpoch, 0, record.Abort, 1000))
	guard, _ := onlyMarked.Verify(millis(0), record.Producer{ID: 1, Sequence: 5}, true)
	for name, holds := range map[string]bool{
		"order is nothing to a plain producer": isNew(stateAfter(), data(model.NoProducer, 0, 1, false), CheckOptions{FollowsRejected: true}),
		"a known one has its sequence checked": isNew(stateAfter(first), data(1, 2, 1, false), CheckOptions{FollowsRejected: true}),
		"a coordinator sends no duplicates":    isNew(stateAfter(first), first, CheckOptions{Origin: Coordinator}),
		"a part of a batch is no duplicate":    isRejected(stateAfter(first), data(1, 1, 1, false), CheckOptions{}),
		"after only a marker, zero is next":    isRejected(onlyMarked, data(1, 5, 1, true), CheckOptions{Guard: guard}),
		"an empty marker is rejected":          isRejected(stateAfter(), emptied, CheckOptions{}),
		"only a marker ends a transaction":     isOpen(stateAfter(open, emptied, marker(2, 1, 0, 0, record.Commit+1, 1000))) && !isOpen(stateAfter(open, commit)),
		"an open transaction is not evicted":   stateAfter(open).EvictDownTo(0) == 0,
		"a recent producer does not expire":    stateAfter(first).Expire(millis(1500), time.Second) == 0,
	} {
		if !holds {
			t.Error("untrue:", name)
		}
	}
}

func TestSnapshotHasOnlyWhatWasFrozen(t *testing.T) {
	s := stateAfter(dataBatch(0, record.Producer{ID: 1}, 1, false, 0))
	want, encode := s.Snapshot(nil), s.Freeze()
	if s.Apply(dataBatch(1, record.Producer{ID: 1, Sequence: 1}, 1, false, 0)); !bytes.Equal(encode(), want) {
		t.Error("a later batch has changed the snapshot")
	}
	for name, at := range map[string]int{"offset": 14, "offset delta": 22} {
		negative, s := bytes.Clone(want), stateAfter()
		negative[snapshotHeaderSize+at] = 0xff
		if err := s.Load(fixHeader(negative)); err != nil || s.producers[1].count > 0 {
			t.Errorf("a negative %s stands for a batch: %v", name, err)
		}
	}
	short := want[:snapshotHeaderSize]
	if binary.BigEndian.PutUint32(short[snapshotCRC:], crc(short[snapshotBody:])); stateAfter().Load(short) == nil {
		t.Error("a snapshot may lack an entry")
	}
}

// Producer 1 never sends its batch, so the finished verifications of producer 2 queue up behind it.
func TestFinishedVerificationsAreForgotten(t *testing.T) {
	s, abort := stateAfter(), marker(0, 2, 0, 0, record.Abort, 0)
	verify := func(id model.ProducerID) {
		if _, err := s.Verify(millis(0), record.Producer{ID: id}, false); err != nil {
			t.Fatal(err)
		}
	}
	verify(1)
	for range 2*maxVerifying + 1 {
		verify(2)
		s.Apply(abort)
	}
	if verify(2); len(s.verificationQueue) != 3 || !s.isFinished(s.verificationQueue[1]) {
		t.Errorf("%d are queued", len(s.verificationQueue))
	}
}
