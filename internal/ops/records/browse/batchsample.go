package browse

import (
	"context"
	"fmt"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// batchSamplePartitions is enough for a topic that a few producers write to, and keeps a sample at a dozen requests.
const batchSamplePartitions = 4

// SampleLatestBatches returns some of a topic's latest batches as they are stored, without the markers of transactions.
func SampleLatestBatches(ctx context.Context, a *admin.Client, topic string) (batches []record.Batch, _ error) {
	t, err := a.Cluster().Topic(ctx, topic)
	if err != nil {
		return nil, err
	}
	ranges, err := StoredRanges(ctx, a, "the offsets", lookup.Partitions(topic, lookup.Indexes(t)))
	if err != nil {
		return nil, err
	}
	for _, r := range ranges[:min(len(ranges), batchSamplePartitions)] {
		for _, back := range []model.Offset{2, 200, 2000} {
			b, err := FetchOneBatch(ctx, a.Cluster(), t, r.Partition, max(r.Start, r.End-back))
			if err != nil {
				return batches, err
			}
			if b, _, err := record.Next(b); err == nil && !b.IsControl() {
				batches = append(batches, b)
			}
		}
	}
	return batches, nil
}

// FetchOneBatch returns the batch with an offset, or nothing. The broker does not record that as a use of the topic.
func FetchOneBatch(ctx context.Context, c cluster.Cluster, t cluster.Topic, index int32, at model.Offset) ([]byte, error) {
	leader, err := c.Leader(ctx, t.Name, index)
	if err != nil {
		return nil, err
	}
	first := lookup.Fetch{Topic: t, Index: index, From: at, MaxBytes: 1, IsProbe: true} // A broker returns the first batch whole.
	fetched, err := first.Send(ctx, leader)
	if err != nil {
		return nil, fmt.Errorf("topic %s: %w", t.Name, err)
	}
	return fetched.Records, nil
}
