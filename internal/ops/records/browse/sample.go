package browse

import (
	"context"
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/model"
)

// A sample has about sampledRecords, from up to sampledPartitions, and ends early after sampledBytes.
const sampledRecords, sampledPartitions, sampledBytes = 1024, 64, 8 << 20

var errSampleIsFull = errors.New("the sample is full")

// Newest returns the newest records of a topic with that many partitions, which show what its producers do today. It leaves out what is
// unavailable, or what the user may not read. It reports false if it has run out of time.
func (s Source) Newest(ctx context.Context, partitions int32, limit time.Duration) (_ []cluster.Record, isComplete bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	all := lookup.FirstPartitions(s.Topic, int(partitions))
	a := snapshot.Within(min(snapshot.ResponseLimit, limit/2)).Prompt(admin.New(s.Cluster))
	ranges, gaps := StoredRanges(ctx, a, "the offsets", all)
	ranges = ranges[:min(len(ranges), sampledPartitions)]
	for i, x := range ranges {
		ranges[i].Start = max(x.Start, x.End-model.Offset(sampledRecords/len(ranges)))
	}
	records, isComplete := s.Peek(ctx, ranges, limit)
	return records, isComplete && gaps == nil
}

// Peek returns copies of the records in some short ranges, as far as it can read them. It reports false if it has run out of time.
func (s Source) Peek(ctx context.Context, ranges []Range, limit time.Duration) (records []cluster.Record, isComplete bool) {
	const stallTimeout = 10 * time.Second
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	s.Timeout, s.BufferBytes = stallTimeout, 0
	size := 0
	_ = s.Scan(ctx, ranges, SkipDeleted, func(r *cluster.Record) error {
		records = append(records, Clone(*r))
		size += len(r.Key) + len(r.Value)
		for _, h := range r.Headers {
			size += len(h.Key) + len(h.Value)
		}
		if size > sampledBytes {
			return errSampleIsFull
		}
		return nil
	})
	return records, ctx.Err() == nil
}
