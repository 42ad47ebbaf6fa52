package producerstate

import (
	"github.com/barnabas-log/barnabas/record"
)

// resetType is the type of the control record that ends the mirrored part of a log. It is far above Kafka's types.
const resetType record.ControlType = 10000

// ResetBatch returns the control batch at which all producers without an open transaction are forgotten. Every cluster
// counts producer ids from 0, so a local producer's first batch could otherwise pass for a duplicate of a mirrored one.
func ResetBatch(timestamp int64) (record.Batch, error) {
	b := record.NewBuilder(record.BuilderOptions{Control: true})
	if err := b.Add(record.ControlRecord(resetType, timestamp, []byte{0, 0})); err != nil { // The value is its version.
		return nil, err
	}
	_, batch, err := b.Build(nil)
	return batch, err
}

func isReset(b record.Batch) bool {
	if !b.IsControl() {
		return false
	}
	c, err := b.Control()
	return err == nil && c.Type == resetType
}

// OpenTransactions returns the number of open transactions.
func (s *State) OpenTransactions() int { return len(s.open) }

// InTransactions returns the producers that have an open transaction, oldest transaction first.
func (s *State) InTransactions() (all []Producer) {
	for _, t := range s.open {
		all = append(all, s.producers[t.producer].describe())
	}
	return all
}

// AbortMarker returns the batch that aborts the producer's open transaction without its coordinator.
func (p *Producer) AbortMarker(timestamp int64) record.Batch {
	return record.EndTxnMarker(p.ID, p.Epoch, max(0, p.CoordinatorEpoch), record.Abort, timestamp)
}
