package lookup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/model"
)

// Offsets maps partitions to offsets.
type Offsets map[model.Partition]model.Offset

// The special timestamps of [OffsetsAt].
const (
	Latest   = admin.LatestTimestamp
	Earliest = admin.EarliestTimestamp
)

// OffsetsAt returns each partition's first offset at or after a timestamp (Unix milliseconds or a special timestamp).
// A partition without such a record gets model.NoOffset. With consume.ReadCommitted, a partition ends at its last
// stable offset. Retriable errors are retried until ctx ends, unless another partition has failed permanently.
func OffsetsAt(ctx context.Context, a *admin.Client, parts []model.Partition, timestamp int64, level consume.Isolation) (Offsets, error) {
	q := admin.OffsetQuery{Timestamp: timestamp, ReadCommitted: level == consume.ReadCommitted}
	all, missing := make(Offsets, len(parts)), slices.Clone(parts)
	err := cluster.Retry(ctx, func() error {
		found, err := a.Once().ListOffsets(ctx, q, missing...)
		maps.Copy(all, found)
		missing = slices.DeleteFunc(missing, func(p model.Partition) bool { _, ok := found[p]; return ok })
		var failed admin.Errors
		switch {
		case errors.As(err, &failed):
			e := failed[max(0, slices.IndexFunc(failed, func(e *admin.Error) bool { return !cluster.Retriable(e.Err) }))]
			return fmt.Errorf("offsets of %s: %w", e.Of, e.Err)
		case err == nil && len(missing) > 0:
			return fmt.Errorf("offsets of %s: the response omits the partition", missing[0])
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

// OffsetsOrEnd is like OffsetsAt, but returns the end offset for a partition that has no record at or after the
// timestamp.
func OffsetsOrEnd(ctx context.Context, a *admin.Client, parts []model.Partition, timestamp int64, level consume.Isolation) (Offsets, error) {
	// Fetch the end offsets first, so that records appended in between are not skipped.
	ends, err := OffsetsAt(ctx, a, parts, Latest, level)
	if err != nil {
		return nil, err
	}
	at, err := OffsetsAt(ctx, a, parts, timestamp, level)
	if err != nil {
		return nil, err
	}
	for p, o := range at {
		if o == model.NoOffset {
			at[p] = ends[p]
		}
	}
	return at, nil
}
