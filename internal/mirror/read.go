package mirror

import (
	"cmp"
	"context"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	// LastFetchByName is the last version of Fetch that names topics instead of giving their ids.
	LastFetchByName = 12
	// chunkBytes and chunkRecords limit a Chunk, except for its first batch.
	chunkBytes   = 4 << 20
	chunkRecords = 100_000
)

// ReadChunk reads a partition from an offset on, or from its log start offset if that is higher. The chunk is empty at
// the end of the log.
func ReadChunk(ctx context.Context, a *admin.Client, p model.Partition, from model.Offset) (c *Chunk, err error) {
	err = cluster.Retry(ctx, func() error {
		starts, startErr := a.ListOffsets(ctx, admin.OffsetQuery{Timestamp: admin.EarliestTimestamp}, p)
		ends, endErr := a.ListOffsets(ctx, admin.OffsetQuery{Timestamp: admin.LatestTimestamp}, p)
		at := max(from, starts[p])
		if c = (&Chunk{From: at, Next: at, End: ends[p]}); startErr != nil || endErr != nil || at >= c.End {
			return cmp.Or(startErr, endErr)
		}
		err := c.fetch(ctx, a.Cluster(), p)
		if err != nil {
			a.Cluster().Forget(p.Topic)
		}
		return err
	})
	return c, err
}

func (c *Chunk) fetch(ctx context.Context, brokers cluster.Cluster, p model.Partition) error {
	leader, err := brokers.Leader(ctx, p.Topic, p.Index)
	if err != nil {
		return err
	}
	q := wire.NewFetchRequest()
	q.MinBytes, q.MaxWaitMs = 1, 1000
	t := wire.Extend(&q.Topics)
	x := wire.Extend(&t.Partitions)
	t.Topic, x.Partition, x.FetchOffset, x.PartitionMaxBytes = p.Topic, p.Index, int64(c.From), chunkBytes
	r, err := cluster.Request[*wire.FetchResponse](ctx, leader, wire.UpTo{Request: q, Version: LastFetchByName})
	if err != nil {
		return err
	}
	if len(r.Responses) == 1 && len(r.Responses[0].Partitions) == 1 {
		data := &r.Responses[0].Partitions[0]
		if code := wire.ErrorCode(data.ErrorCode); code != wire.None && code != wire.OffsetOutOfRange {
			return code
		}
		if err := c.addFetched(data.Records); err != nil || c.Next > c.From {
			return err
		}
	}
	return wire.OffsetNotAvailable // The client is throttled, remote storage is slow, or the records were just deleted.
}

func (c *Chunk) addFetched(fetched []byte) error {
	whole, err := WholeBatches(fetched)
	for b := range Batches(whole) {
		if err = c.Add(b); err != nil || len(c.Digests) >= chunkRecords {
			break
		}
	}
	return err
}
