// Package browse reads and searches ranges of a topic, a page at a time and in either direction. It never joins a group
// or commits an offset, and knows nothing of how records are displayed.
package browse

import (
	"context"
	"io"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/model"
)

// Range is the offsets of one partition from Start up to, but not including, End.
type Range struct {
	Partition  int32
	Start, End model.Offset
}

// Len returns the number of offsets, which is at least the number of records.
func (r Range) Len() int64 { return max(0, int64(r.End-r.Start)) }

// Source is a topic to read.
type Source struct {
	Cluster   cluster.Cluster
	Topic     string
	Isolation consume.Isolation
}

const (
	// maxFetchBytes limits each fetch response and the read-ahead of a scan.
	maxFetchBytes = 4 << 20
	// minFetchBytes is the least that a scan requests for a partition.
	minFetchBytes = 64 << 10
	// pollTimeout ends a scan that makes no progress, such as that of a partition that has lost its leader.
	pollTimeout = 15 * time.Second
)

// Scan calls visit with each record in the ranges, in order within each partition. The record's bytes are valid only
// during the call.
func (s Source) Scan(ctx context.Context, ranges []Range, visit func(*cluster.Record) error) error {
	return s.scan(ctx, ranges, maxFetchBytes, visit)
}

func (s Source) scan(ctx context.Context, ranges []Range, partitionBytes int, visit func(*cluster.Record) error) error {
	var partitions []model.Partition
	starts, ends := map[model.Partition]model.Offset{}, map[model.Partition]model.Offset{}
	for _, r := range ranges {
		if p := (model.Partition{Topic: s.Topic, Index: r.Partition}); r.Len() > 0 {
			partitions, starts[p], ends[p] = append(partitions, p), r.Start, r.End
		}
	}
	if len(partitions) == 0 {
		return nil
	}
	c := consume.New(s.Cluster, consume.Options{
		Isolation: s.Isolation, Reuse: true, MaxBytes: maxFetchBytes, PartitionBytes: partitionBytes, BufferBytes: 2 * maxFetchBytes,
	})
	defer c.Close(ctx)
	if err := c.Assign(partitions...); err != nil {
		return err
	}
	for p, start := range starts {
		if err := c.Seek(p, start); err != nil {
			return err
		}
	}
	c.StopAt(ends)
	for ctx.Err() == nil {
		bounded, cancel := context.WithTimeout(ctx, pollTimeout)
		records, err := c.Poll(bounded)
		cancel()
		if err == io.EOF { // A wrapped io.EOF is a lost connection.
			return nil
		}
		if err != nil {
			return err
		}
		for i := range records {
			if err := visit(&records[i]); err != nil {
				return err
			}
		}
	}
	return context.Cause(ctx)
}
