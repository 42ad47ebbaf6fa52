package producerstate

import (
	"cmp"
	"slices"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// txn is a transaction that holds back the last stable offset.
type txn struct {
	producer       model.ProducerID
	first          model.Offset
	marker         model.Offset // offset of the marker, once there is one
	firstTimestamp int64        // timestamp of the first batch
}

func byFirst(t txn, first model.Offset) int { return cmp.Compare(t.first, first) }

// insert keeps ts sorted by first offset. t nearly always goes last.
func insert(ts []txn, t txn) []txn {
	i, _ := slices.BinarySearchFunc(ts, t.first, byFirst)
	return slices.Insert(ts, i, t)
}

// CompletedTxn is a transaction that a marker ended. If it was aborted, it becomes an entry of the .txnindex.
type CompletedTxn struct {
	ProducerID  model.ProducerID
	FirstOffset model.Offset
	// LastOffset is the offset of the marker.
	LastOffset model.Offset
	Aborted    bool
	// LastStable is the last stable offset once the marker is replicated: the first offset of the oldest open
	// transaction, or one past the marker.
	LastStable model.Offset
}

func (s *State) applyMarker(b record.Batch, c record.Control) (CompletedTxn, bool) {
	p := s.touch(b.ProducerID())
	p.setEpoch(b.ProducerEpoch())
	p.coordinatorEpoch, p.lastTimestamp = c.CoordinatorEpoch, b.MaxTimestamp()
	if p.txnFirst == model.NoOffset {
		return CompletedTxn{}, false // A transaction without data here, or a repeated marker.
	}
	done := CompletedTxn{
		ProducerID: p.id, FirstOffset: p.txnFirst, LastOffset: b.BaseOffset(), Aborted: c.Type == record.Abort,
		LastStable: b.BaseOffset() + 1,
	}
	if i, ok := slices.BinarySearchFunc(s.open, p.txnFirst, byFirst); ok {
		s.open = slices.Delete(s.open, i, i+1)
	}
	if len(s.open) > 0 {
		done.LastStable = s.open[0].first
	}
	s.undecided = insert(s.undecided, txn{producer: p.id, first: p.txnFirst, marker: done.LastOffset})
	p.txnFirst = model.NoOffset
	return done, true
}

// SetHighWatermark reports the high watermark. Transactions whose marker is below it no longer hold back the last
// stable offset.
func (s *State) SetHighWatermark(hw model.Offset) {
	s.undecided = slices.DeleteFunc(s.undecided, func(t txn) bool { return t.marker < hw })
}

// SetLogStart reports a new log start offset. Producers are kept even if their records are gone, as in Kafka since
// KIP-360.
func (s *State) SetLogStart(start model.Offset) { s.SetHighWatermark(start) }

// LastStable returns the last stable offset for the high watermark hw. Consumers with read_committed read below it.
func (s *State) LastStable(hw model.Offset) model.Offset {
	stable := hw
	if len(s.open) > 0 {
		stable = min(stable, s.open[0].first)
	}
	for _, t := range s.undecided {
		if t.marker >= hw {
			return min(stable, t.first)
		}
	}
	return stable
}

// OpenTxn is the open transaction with the lowest first offset. It holds back the last stable offset, indefinitely
// if it is a hanging transaction.
type OpenTxn struct {
	ProducerID model.ProducerID
	First      model.Offset
	// Since is the timestamp of the transaction's first batch in Unix milliseconds. If the state was loaded from a
	// snapshot, it is the timestamp of the transaction's last batch before the snapshot.
	Since int64
}

// OldestOpen returns the oldest open transaction, if there is one.
func (s *State) OldestOpen() (OpenTxn, bool) {
	if len(s.open) == 0 {
		return OpenTxn{}, false
	}
	return OpenTxn{s.open[0].producer, s.open[0].first, s.open[0].firstTimestamp}, true
}
