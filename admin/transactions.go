package admin

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Transaction describes a transactional id.
type Transaction struct {
	ID       string
	State    string // Such as "Ongoing".
	Producer model.ProducerID
	// Only [Client.Transaction] sets the remaining fields.
	Epoch      int16
	Began      time.Time // zero if none is open
	Timeout    time.Duration
	Partitions []model.Partition
}

// TransactionFilter selects transactional ids. The zero value selects all.
type TransactionFilter struct {
	States    []string
	Producers []model.ProducerID
	// OpenFor selects only transactions that have been open for longer than this.
	OpenFor time.Duration
}

// UnknownState is the error for a state filter that a broker does not recognize.
type UnknownState string

// Error names the state.
func (s UnknownState) Error() string { return "there is no state " + string(s) }

// Transactions is [Client.FindTransactions] without a filter.
func (c *Client) Transactions(ctx context.Context) ([]Transaction, error) {
	return c.FindTransactions(ctx, TransactionFilter{})
}

// FindTransactions lists the transactional ids of all coordinators that pass a filter. If a coordinator is not available, it returns
// the ids of the others beside an error that wraps [ErrUnlistedCoordinator].
func (c *Client) FindTransactions(ctx context.Context, which TransactionFilter) ([]Transaction, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewListTransactionsRequest()
	req.StateFilters = which.States
	if which.OpenFor > 0 {
		req.DurationFilter = which.OpenFor.Milliseconds()
	}
	for _, id := range which.Producers {
		req.ProducerIDFilters = append(req.ProducerIDFilters, int64(id))
	}
	req.IncludeCoverage = !c.isUnchecked
	all := listing[*wire.ListTransactionsResponse]{cluster.OfTransaction, "transactions", req, func(r *wire.ListTransactionsResponse) coverage {
		return coverage{r.StatePartitionCount, r.ListedPartitions, r.LeaderlessPartitions, r.OfflineNodes}
	}}

	var out []Transaction
	var failed Errors
	err := all.run(ctx, c, func(id model.NodeID, resp *wire.ListTransactionsResponse) {
		failed.add(id, "transactions", resp.ErrorCode, nil)
		for _, s := range resp.UnknownStateFilters {
			failed = append(failed, &Error{id, "transactions", UnknownState(s)})
		}
		for _, t := range resp.TransactionStates {
			out = append(out, Transaction{ID: t.TransactionalID, State: t.TransactionState, Producer: model.ProducerID(t.ProducerID)})
		}
	})
	failed.join(model.NoNode, err)
	slices.SortStableFunc(out, func(a, b Transaction) int { return strings.Compare(a.ID, b.ID) })
	out = slices.CompactFunc(out, func(a, b Transaction) bool { return a.ID == b.ID }) // While its coordinator moves, two brokers may list an id.
	return out, failed.orNil()
}

// Transaction describes a transactional id.
func (c *Client) Transaction(ctx context.Context, id string) (Transaction, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewDescribeTransactionsRequest()
	req.TransactionalIDs = []string{id}
	of := "transactional id " + id
	resp, err := sendToCoordinator[*wire.DescribeTransactionsResponse](ctx, c, cluster.OfTransaction, id, of, req)
	if err != nil {
		return Transaction{}, err
	}
	if len(resp.TransactionStates) != 1 {
		return Transaction{}, &Error{model.NoNode, of, errors.New("the response does not match the request")}
	}
	s := &resp.TransactionStates[0]
	t := Transaction{ID: id, State: s.TransactionState, Producer: model.ProducerID(s.ProducerID), Epoch: s.ProducerEpoch, Began: timeFromMillis(s.TransactionStartTimeMs), Timeout: time.Duration(s.TransactionTimeoutMs) * time.Millisecond}
	for _, x := range s.Topics {
		for _, p := range x.Partitions {
			t.Partitions = append(t.Partitions, model.Partition{Topic: x.Topic, Index: p})
		}
	}
	return t, responseError(of, s.ErrorCode, nil)
}

// ActiveProducer is a producer for which a partition has state.
type ActiveProducer struct {
	ID               model.ProducerID
	Epoch            int16
	LastSequence     int32
	LastWrite        time.Time
	CoordinatorEpoch int32
	// Open is the first offset of its open transaction, model.NoOffset if it has none.
	Open model.Offset
}

// Producers describes the active producers of partitions.
func (c *Client) Producers(ctx context.Context, partitions ...model.Partition) (map[model.Partition][]ActiveProducer, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	out := map[model.Partition][]ActiveProducer{}
	err := sendToLeaders(ctx, c, partitions, func(parts []model.Partition) wire.Request {
		req := wire.NewDescribeProducersRequest()
		byTopic(parts, func(topic string, indexes []int32) {
			t := wire.Extend(&req.Topics)
			t.Name, t.PartitionIndexes = topic, indexes
		})
		return req
	}, func(resp *wire.DescribeProducersResponse, reject func(model.Partition, int16, *string)) {
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				at := model.Partition{Topic: t.Name, Index: p.PartitionIndex}
				reject(at, p.ErrorCode, p.ErrorMessage)
				for _, a := range p.ActiveProducers {
					out[at] = append(out[at], ActiveProducer{model.ProducerID(a.ProducerID), int16(a.ProducerEpoch), a.LastSequence, timeFromMillis(a.LastTimestamp), a.CoordinatorEpoch, model.Offset(a.CurrentTxnStartOffset)})
				}
			}
		}
	})
	return out, err
}

// AbortHanging aborts a hanging transaction in one partition. Using it on a live transaction breaks that
// transaction's atomicity.
func (c *Client) AbortHanging(ctx context.Context, p model.Partition, producer ActiveProducer) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	return sendToLeaders(ctx, c, []model.Partition{p}, func([]model.Partition) wire.Request {
		req := wire.NewWriteTxnMarkersRequest()
		m := wire.Extend(&req.Markers)
		m.ProducerID, m.ProducerEpoch, m.CoordinatorEpoch = int64(producer.ID), producer.Epoch, max(0, producer.CoordinatorEpoch)
		t := wire.Extend(&m.Topics)
		t.Name, t.PartitionIndexes = p.Topic, []int32{p.Index}
		return req
	}, func(resp *wire.WriteTxnMarkersResponse, reject func(model.Partition, int16, *string)) {
		resp.EachError(func(code wire.ErrorCode) { reject(p, int16(code), nil) })
	})
}

// Fence fences the producers with the given transactional ids and aborts their open transactions.
func (c *Client) Fence(ctx context.Context, ids ...string) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	var failed Errors
	for _, id := range ids {
		req := wire.NewInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMs = &id, requestTimeoutMs(ctx)
		of := "transactional id " + id
		var resp *wire.InitProducerIDResponse
		err := c.retry(ctx, func() (err error) {
			if resp, err = sendToCoordinator[*wire.InitProducerIDResponse](ctx, c, cluster.OfTransaction, id, of, req); err == nil && wire.ErrorCode(resp.ErrorCode) == wire.ConcurrentTransactions {
				err = wire.ConcurrentTransactions // The open transaction is being aborted.
			}
			return err
		})
		failed.join(model.NoNode, err)
		if err == nil {
			failed.add(model.NoNode, of, resp.ErrorCode, nil)
		}
	}
	return failed.orNil()
}
