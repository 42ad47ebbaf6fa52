package lookup

import (
	"context"
	"slices"
	"sync"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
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
// stable offset. Whatever the client's mode, retriable errors are retried until ctx ends, unless another partition has failed
// permanently. Beside an error, it returns the offsets that it has found.
func OffsetsAt(ctx context.Context, a *admin.Client, parts []model.Partition, timestamp int64, level consume.Isolation) (Offsets, error) {
	all := make(Offsets, len(parts))
	gradual := Gradual{Admin: a, Timestamps: []int64{timestamp}, Level: level, What: "the offsets"}
	gradual.OnFound = func(found map[model.Partition][]model.Offset) {
		for p, offsets := range found {
			all[p] = offsets[0]
		}
	}
	return all, gradual.Run(ctx, slices.Compact(slices.SortedFunc(slices.Values(parts), ComparePartitions)))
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

// Ranges returns the log start offsets and the high watermarks of partitions. The result may have gaps, which get the name what. It
// retries only if the client does.
func Ranges(ctx context.Context, a *admin.Client, what string, parts []model.Partition) (starts, ends Offsets, _ error) {
	// One after the other, the first lookup would use up the time for an offline partition.
	var startsErr error
	var starting sync.WaitGroup
	starting.Go(func() { starts, startsErr = a.ListOffsets(ctx, admin.OffsetQuery{Timestamp: Earliest}, parts...) })
	ends, endsErr := a.ListOffsets(ctx, admin.OffsetQuery{Timestamp: Latest}, parts...)
	starting.Wait()

	for p, end := range ends {
		if start, ok := starts[p]; ok {
			ends[p] = max(start, end) // The start may have been read later, after further records were written and deleted.
		}
	}
	var missing incomplete.List
	missing.Add(what, endsErr)
	missing.Add(what, startsErr)
	return starts, ends, missing.Err()
}

// CheckLeaders returns a failure for each partition whose leader is missing or does not respond.
func CheckLeaders(ctx context.Context, a *admin.Client, parts []model.Partition) error {
	_, err := a.ListOffsets(ctx, admin.OffsetQuery{Timestamp: Earliest}, parts...)
	return err
}
