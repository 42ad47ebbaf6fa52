// Package browse reads ranges of topics for the commands and the console: as a stream, or a page at a time and in either direction.
// Every read says what is to happen if records are deleted before it reaches them. The package knows nothing of how records are displayed.
//
// Most of its tests are in internal/cli and internal/test/httpapi.
package browse

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Range is the offsets of one partition from Start up to, but not including, End.
type Range struct {
	Partition  int32
	Start, End model.Offset
}

// Len returns the number of offsets, which is at least the number of records.
func (r Range) Len() int64 { return max(0, int64(r.End-r.Start)) }

// TotalLen returns the number of offsets in all ranges.
func TotalLen(ranges []Range) (n int64) {
	for _, r := range ranges {
		n += r.Len()
	}
	return n
}

// Source is a topic to read.
type Source struct {
	Cluster   *cluster.Map
	Topic     string
	Isolation consume.Isolation
	// MarkAborted is as in [consume.Options].
	MarkAborted bool
	// Timeout, unless it is 0, ends a scan that makes no progress, such as that of a partition that has lost its leader.
	Timeout time.Duration
	// BufferBytes bounds what is fetched ahead. The default suits a node that serves many scans at once.
	BufferBytes int
	// Pause is called between polls, at least every [IdleInterval]. It may be nil.
	Pause func() error
	// Preview is as in [Reader].
	Preview func([]cluster.Record)
}

const (
	// maxFetchBytes is the default limit of a fetch response.
	maxFetchBytes = 4 << 20
	// minFetchBytes is the least that a scan requests for a partition.
	minFetchBytes = 64 << 10
)

// Whole returns the ranges of the topic's first partitions, up to their ends at the source's isolation level.
func (s Source) Whole(ctx context.Context, count int) ([]Range, error) {
	partitions, ranges := lookup.FirstPartitions(s.Topic, count), make([]Range, count)
	starts, err1 := lookup.OffsetsAt(ctx, admin.New(s.Cluster), partitions, lookup.Earliest, s.Isolation)
	ends, err2 := lookup.OffsetsAt(ctx, admin.New(s.Cluster), partitions, lookup.Latest, s.Isolation)
	for i, p := range partitions {
		ranges[i] = Range{p.Index, starts[p], max(starts[p], ends[p])}
	}
	return ranges, cmp.Or(err1, err2)
}

// StoredRanges returns the range up to the high watermark of each partition that has records. The result may have gaps, which get the
// name what.
func StoredRanges(ctx context.Context, a *admin.Client, what string, partitions []model.Partition) (ranges []Range, _ error) {
	starts, ends, err := lookup.Ranges(ctx, a, what, partitions)
	for _, p := range partitions {
		if start, hasResponded := starts[p]; hasResponded && ends[p] > start {
			ranges = append(ranges, Range{p.Index, start, ends[p]})
		}
	}
	return ranges, err
}

// Scan calls visit with each record in the ranges, in order within each partition. A range's Start moves past each record that visit
// has accepted, so the ranges always say what is left. The record is valid only during the call.
func (s Source) Scan(ctx context.Context, ranges []Range, onDeleted OnDeleted, visit func(*cluster.Record) error) error {
	return s.scan(ctx, ranges, 0, onDeleted, visit)
}

// Clone returns a copy of a record that stays valid after the scan.
func Clone(x cluster.Record) cluster.Record {
	x.Key, x.Value, x.Headers = bytes.Clone(x.Key), bytes.Clone(x.Value), slices.Clone(x.Headers)
	for i, h := range x.Headers {
		x.Headers[i] = record.Header{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)}
	}
	return x
}

// scan takes the consumer's default if partitionBytes is 0.
func (s Source) scan(ctx context.Context, ranges []Range, partitionBytes int, onDeleted OnDeleted, visit func(*cluster.Record) error) error {
	left, starts, ends := map[int32]*Range{}, lookup.Offsets{}, lookup.Offsets{}
	for i, r := range ranges {
		if p := (model.Partition{Topic: s.Topic, Index: r.Partition}); r.Len() > 0 {
			left[p.Index], starts[p], ends[p] = &ranges[i], r.Start, r.End
		}
	}
	if len(left) == 0 {
		return nil
	}
	if s.Pause == nil {
		s.Pause = func() error { return nil }
	}
	buffer := cmp.Or(s.BufferBytes, 2*maxFetchBytes)
	reader := NewReader(s.Cluster, consume.Options{
		Isolation: s.Isolation, MarkAborted: s.MarkAborted,
		Reuse: true, MaxBytes: buffer / 2, PartitionBytes: partitionBytes, BufferBytes: buffer,
	}, onDeleted)
	reader.timeout, reader.Preview = s.Timeout, s.Preview
	var at *Range
	err := reader.Run(ctx, starts, ends, func(r *cluster.Record) error {
		if at == nil || at.Partition != r.Partition {
			at = left[r.Partition]
		}
		next := r.Offset + 1 // visit may change the record.
		err := visit(r)
		if err == nil {
			at.Start = next
		}
		return err
	}, s.Pause)
	if err == nil {
		for _, r := range left {
			r.Start = r.End // The last offsets may be transaction markers.
		}
	}
	return err
}
