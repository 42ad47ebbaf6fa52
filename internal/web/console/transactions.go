package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// defaultHangingIdle is the default of transaction.max.timeout.ms, after which no live transaction is still open.
const defaultHangingIdle = "15m"

type transactionsPage struct {
	listing[transactionRow]
	// SeesAll means that no ACL hides a transactional id from the user.
	SeesAll bool
}

type transactionRow struct {
	admin.Transaction
	Writes []string
	// HasDetails is false if the row has only the id, the state and the producer.
	HasDetails bool
}

func (r *request) showTransactions() error {
	openStates := []string{"Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"}
	open, err := r.reader().FindTransactions(r.ctx, admin.TransactionFilter{States: openStates})
	if len(open) == 0 && err != nil && !incomplete.IsOutage(err) {
		return err
	}
	r.warn("the list of transactions", err)
	var rows []transactionRow
	for _, t := range filter(r, open, func(t admin.Transaction) string { return t.ID }) {
		rows = append(rows, transactionRow{Transaction: t})
	}
	slices.SortFunc(rows, func(a, b transactionRow) int { return strings.Compare(a.ID, b.ID) })

	page := transactionsPage{listing: paginate(r, rows), SeesAll: r.seesAllNames()}
	for i, row := range page.Rows {
		t, err := followMove(func() (admin.Transaction, error) { return r.reader().Transaction(r.ctx, row.ID) })
		r.warn("the details", err)
		if err == nil {
			page.Rows[i] = transactionRow{t, describeAssignment(t.Partitions), true}
		}
	}
	return r.show("transactions", "Transactions", page)
}

type hangingPage struct {
	listing[lookup.HangingTransaction]
	Idle        string
	HasSearched bool
}

// showHangingTransactions searches only when the user asks for it, because a search queries the producers of every
// partition.
func (r *request) showHangingTransactions() error {
	page := hangingPage{Idle: cmp.Or(r.field("idle"), defaultHangingIdle), HasSearched: r.form.Has("idle")}
	if page.HasSearched {
		topics, err := r.reader().Topics(r.ctx, strings.Fields(r.field("topic"))...)
		if err != nil {
			return err
		}
		rows, err := r.findHanging(r.mayHaveOpenTransactions(topics))
		if err := r.warnOfOutage("the transactions", err); err != nil {
			return err
		}
		page.listing = paginate(r, rows)
	}
	return r.show("hanging", "Hanging transactions", page)
}

// mayHaveOpenTransactions leaves out the partitions whose leaders report no open transaction. It sends one request to
// each leader, whereas the admin client would look up the leaders again, topic by topic if its cache cannot hold them.
func (r *request) mayHaveOpenTransactions(topics []cluster.Topic) (partitions []model.Partition) {
	requests := map[model.NodeID]*wire.DescribeProducersRequest{}
	for _, t := range topics {
		for _, p := range t.Partitions {
			q := requests[p.Leader]
			if q == nil {
				q = wire.NewDescribeProducersRequest()
				requests[p.Leader] = q
			}
			if len(q.Topics) == 0 || q.Topics[len(q.Topics)-1].Name != t.Name {
				wire.Extend(&q.Topics).Name = t.Name
			}
			last := &q.Topics[len(q.Topics)-1]
			last.PartitionIndexes = append(last.PartitionIndexes, p.Index)
		}
	}
	// The partitions of a leader that fails stay in the result, so the search itself reports the failure.
	brokers := r.reader().Cluster()
	responses, _ := askEachNode(r, func(ctx context.Context, id model.NodeID) (*wire.DescribeProducersResponse, error) {
		b, err := brokers.Node(ctx, id)
		if err != nil || requests[id] == nil {
			return nil, err
		}
		return cluster.Request[*wire.DescribeProducersResponse](ctx, b, requests[id])
	})
	for id, q := range requests {
		if response := responses[id]; response != nil {
			partitions = append(partitions, openOrUnknown(response)...)
			continue
		}
		for _, t := range q.Topics {
			partitions = append(partitions, lookup.Partitions(t.Name, t.PartitionIndexes)...)
		}
	}
	slices.SortFunc(partitions, lookup.ComparePartitions)
	return partitions
}

func openOrUnknown(response *wire.DescribeProducersResponse) (partitions []model.Partition) {
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			suspect := p.ErrorCode != int16(wire.None)
			for _, producer := range p.ActiveProducers {
				suspect = suspect || producer.CurrentTxnStartOffset >= 0
			}
			if suspect {
				partitions = append(partitions, model.Partition{Topic: t.Name, Index: p.PartitionIndex})
			}
		}
	}
	return partitions
}

// findHanging returns the transactions that seem to hang. The result may have gaps.
func (r *request) findHanging(partitions []model.Partition) ([]lookup.HangingTransaction, error) {
	idle, err := units.ParseDuration(cmp.Or(r.field("idle"), defaultHangingIdle))
	if err != nil || idle < 0 {
		return nil, badInput("idle time %q: want a duration such as 15m", r.field("idle"))
	}
	return lookup.FindHanging(r.ctx, r.reader(), idle, partitions)
}

// abortHangingTransaction checks again that the transaction hangs, because aborting a live one breaks its atomicity.
func (r *request) abortHangingTransaction() error {
	index, err1 := parseNumber("partition", r.field("partition"), math.MaxInt32)
	start, err2 := parseNumber("start", r.field("start"), math.MaxInt64)
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	p := model.Partition{Topic: r.field("topic"), Index: int32(index)}
	t, err := lookup.CheckAbort(r.ctx, r.reader(), p, model.Offset(start))
	switch {
	case errors.Is(err, lookup.ErrNoOpenTransaction):
		return gateway.Errorf(404, "no hanging transaction begins at offset %d of %s", start, p)
	case errors.Is(err, lookup.ErrUnsafeAbort):
		return gateway.Errorf(409, "%s", strings.ReplaceAll(err.Error(), "\n", ". "))
	case err != nil:
		return err
	}

	effects := []string{fmt.Sprintf("This aborts the records that producer %d wrote to %s from offset %d on.", t.ID, p, start)}
	if warning := t.Warning(); warning != "" {
		effects = append(effects, sentence(warning))
	}
	return r.confirm(confirmation{Title: "Abort the transaction?", Button: "Abort transaction", Effects: effects, Basis: t.Basis()}, func() error {
		if err := r.writer().AbortHanging(r.ctx, p, t.ActiveProducer); err != nil {
			return err
		}
		return r.done(withQuery("/console/transactions/hanging", "topic", p.Topic, "idle", cmp.Or(r.field("idle"), defaultHangingIdle)), "aborted")
	})
}
