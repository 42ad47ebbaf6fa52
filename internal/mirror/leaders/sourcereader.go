package leaders

import (
	"cmp"
	"context"
	"errors"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// errNoBatch means that the source is throttling the client, or has fewer records than it had.
var errNoBatch = errors.New("the source returns no records below its end offset")

// sourceOffset returns the source's earliest or latest offset.
func (l *link) sourceOffset(ctx context.Context, id model.Partition, timestamp int64) (model.Offset, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	found, err := l.source.Admin.Once().ListOffsets(ctx, admin.OffsetQuery{Timestamp: timestamp}, id)
	if err != nil {
		l.source.Admin.Cluster().Forget(id.Topic)
	}
	return found[id], err
}

// reread fetches a part of the source's log again, within the throttle. It returns at least one batch that ends past
// from, and the source's high watermark.
func (l *link) reread(ctx context.Context, id model.Partition, from model.Offset) (batches []byte, end model.Offset, err error) {
	l.throttle.wait(ctx)
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	p, err := l.fetchOne(ctx, id, from)
	if err != nil {
		l.source.Admin.Cluster().Forget(id.Topic)
		return nil, 0, err
	}
	l.charge(len(p.Records))
	batches, err = mirror.WholeBatches(p.Records)
	for b := range mirror.Batches(batches) {
		if b.End() > from {
			return batches, model.Offset(p.HighWatermark), err
		}
	}
	return nil, 0, cmp.Or(err, errNoBatch)
}

func (l *link) fetchOne(ctx context.Context, id model.Partition, from model.Offset) (*wire.FetchResponsePartitionData, error) {
	leader, err := l.source.Admin.Cluster().Leader(ctx, id.Topic, id.Index)
	if err != nil {
		return nil, err
	}
	q := wire.NewFetchRequest()
	q.MinBytes, q.MaxWaitMs = 1, int32(pollInterval.Milliseconds())
	t := wire.Extend(&q.Topics)
	p := wire.Extend(&t.Partitions)
	t.Topic, p.Partition, p.FetchOffset = id.Topic, id.Index, int64(from)
	p.PartitionMaxBytes = responseSize(0).limit(1, l.throttle.rate.Load())
	r, err := cluster.Request[*wire.FetchResponse](ctx, leader, wire.UpTo{Request: q, Version: mirror.LastFetchByName})
	switch {
	case err != nil:
		return nil, err
	case len(r.Responses) != 1 || len(r.Responses[0].Partitions) != 1:
		return nil, errNoBatch
	case r.Responses[0].Partitions[0].ErrorCode != 0:
		return nil, wire.ErrorCode(r.Responses[0].Partitions[0].ErrorCode)
	}
	return &r.Responses[0].Partitions[0], nil
}
