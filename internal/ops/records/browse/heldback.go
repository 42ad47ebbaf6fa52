package browse

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/model"
)

// HeldBack has the offsets of each partition that a reader of committed records cannot reach yet. Each range begins with an open
// transaction, and may also have records that other producers have committed.
type HeldBack map[model.Partition]Range

// FindHeldBack returns what lies behind those of the positions at which an open transaction stops a reader. Beside an error, it
// returns what it has found.
func FindHeldBack(ctx context.Context, a *admin.Client, positions lookup.Offsets) (HeldBack, error) {
	if len(positions) == 0 {
		return nil, nil
	}

	// The high watermarks come first, so that a record that arrives in between is not taken for a transaction.
	high, highErr := a.ListOffsets(ctx, admin.OffsetQuery{Timestamp: lookup.Latest}, slices.Collect(maps.Keys(positions))...)
	maps.DeleteFunc(high, func(p model.Partition, end model.Offset) bool { return end <= positions[p] })
	if len(high) == 0 {
		return nil, highErr
	}
	stable, stableErr := a.ListOffsets(ctx, admin.OffsetQuery{Timestamp: lookup.Latest, ReadCommitted: true}, slices.Collect(maps.Keys(high))...)

	held := HeldBack{}
	for p, end := range stable {
		if end <= positions[p] {
			held[p] = Range{p.Index, positions[p], high[p]}
		}
	}
	return held, cmp.Or(highErr, stableErr)
}

// DescribeHeldBack is [FindHeldBack] for a reader that does not wait. It returns a sentence, or "" if nothing is held back.
func DescribeHeldBack(ctx context.Context, a *admin.Client, positions lookup.Offsets) string {
	held, err := FindHeldBack(ctx, a, positions)
	switch {
	case len(held) > 0:
		return fmt.Sprintf("%v are left out, because a transaction is open", held)
	case err != nil:
		return fmt.Sprintf("an open transaction may hide later records: %v", err)
	}
	return ""
}

// String lists the first few ranges.
func (h HeldBack) String() string {
	const maxListed = 3
	var ranges []string
	for _, p := range h.partitions()[:min(len(h), maxListed)] {
		ranges = append(ranges, fmt.Sprintf("%d to %d of %s", h[p].Start, h[p].End-1, p))
	}
	if len(h) > maxListed {
		ranges = append(ranges, "some of "+phrase.Count(len(h)-maxListed, "other partition"))
	}
	return "offsets " + strings.Join(ranges, " and ")
}

func (h HeldBack) partitions() []model.Partition {
	return slices.SortedFunc(maps.Keys(h), lookup.ComparePartitions)
}

// TransactionalIDs returns the ids of the open transactions, as far as the brokers tell the caller. A hanging transaction has none.
func (h HeldBack) TransactionalIDs(ctx context.Context, a *admin.Client) (ids []string) {
	producers, _ := a.Producers(ctx, h.partitions()...)
	var holders []model.ProducerID
	for p, list := range producers {
		for _, producer := range list {
			if producer.Open != model.NoOffset && producer.Open < h[p].End {
				holders = append(holders, producer.ID)
			}
		}
	}
	if len(holders) == 0 {
		return nil
	}

	transactions, _ := a.FindTransactions(ctx, admin.TransactionFilter{States: []string{"Ongoing"}, Producers: holders})
	for _, t := range transactions {
		ids = append(ids, t.ID)
	}
	slices.Sort(ids)
	return ids
}
