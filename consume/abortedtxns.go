package consume

import (
	"cmp"
	"slices"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// abortedTxns identifies the batches of aborted transactions in one read_committed fetch response (KIP-98). The response
// lists the producer and first offset of each transaction, and its marker ends it.
type abortedTxns struct {
	upcoming []wire.FetchResponseAbortedTransaction // Transactions that start after the last batch seen, sorted by offset.
	open     map[model.ProducerID]bool
}

func newAbortedTxns(list []wire.FetchResponseAbortedTransaction) abortedTxns {
	if len(list) == 0 {
		return abortedTxns{}
	}
	slices.SortFunc(list, func(a, b wire.FetchResponseAbortedTransaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	return abortedTxns{list, map[model.ProducerID]bool{}}
}

// isAborted reports whether a batch belongs to an aborted transaction. Call it for every batch of the response, in
// order.
func (a *abortedTxns) isAborted(b record.Batch) (bool, error) {
	for len(a.upcoming) > 0 && a.upcoming[0].FirstOffset <= int64(b.LastOffset()) {
		a.open[model.ProducerID(a.upcoming[0].ProducerID)] = true
		a.upcoming = a.upcoming[1:]
	}
	switch id := b.ProducerID(); {
	case !b.IsTransactional() || !a.open[id]:
		return false, nil
	case !b.IsControl():
		return true, nil
	case b.Count() == 0: // Compaction removed this marker after all records of its transaction.
		return false, nil
	default:
		c, err := b.Control()
		if c.Type == record.Abort {
			delete(a.open, id)
		}
		return false, err
	}
}
