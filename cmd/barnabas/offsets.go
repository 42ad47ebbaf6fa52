package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// These are the special timestamps of ListOffsets.
const (
	timeLatest   = -1
	timeEarliest = -2
)

func indexesOf(t cluster.Topic) []int32 {
	var out []int32
	for _, p := range t.Partitions {
		out = append(out, p.Index)
	}
	return out
}

// partitionsIn names partitions of one topic.
func partitionsIn(topic string, indexes []int32) []model.Partition {
	parts := make([]model.Partition, len(indexes))
	for i, index := range indexes {
		parts[i] = model.Partition{Topic: topic, Index: index}
	}
	return parts
}

// indexesByTopic groups partitions by topic and removes duplicates, which brokers reject.
func indexesByTopic(parts []model.Partition) map[string][]int32 {
	of := map[string][]int32{}
	for _, p := range parts {
		of[p.Topic] = append(of[p.Topic], p.Index)
	}
	for topic, indexes := range of {
		slices.Sort(indexes)
		of[topic] = slices.Compact(indexes)
	}
	return of
}

// learnTopics looks up several topics with one request, so that the map need not ask for each.
func learnTopics(ctx context.Context, m *cluster.Map, topics []string) {
	if len(topics) > 1 {
		_, _ = m.Metadata(ctx, topics, false) // Errors surface when the topic is used.
	}
}

// offsetsAt asks each partition's leader for the offset of the first record at or after a timestamp (Unix
// milliseconds or a special timestamp). A partition without such a record gets model.NoOffset. With readCommitted,
// a partition ends at its last stable offset.
func offsetsAt(ctx context.Context, m *cluster.Map, parts []model.Partition, timestamp int64, level isolation) (offsets, error) {
	out := make(offsets, len(parts))
	err := cluster.Retry(ctx, func() error {
		var failed error
		left := parts
		parts = nil
		for i, a := range listOffsets(ctx, m, left, timestamp, level) {
			switch {
			case a.err == nil:
				out[left[i]] = a.offset
				continue
			case failed == nil || !cluster.Retriable(a.err): // Prefer a non-retriable error.
				failed = a.err
			}
			parts = append(parts, left[i])
			m.Forget(left[i].Topic)
		}
		return failed
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// offsetsOrEnd is offsetsAt, but returns the end offset where no record is that recent.
func offsetsOrEnd(ctx context.Context, m *cluster.Map, parts []model.Partition, timestamp int64, level isolation) (offsets, error) {
	// Fetch the end offsets first, so that records appended in between are not skipped.
	ends, err := offsetsAt(ctx, m, parts, timeLatest, level)
	if err != nil {
		return nil, err
	}
	at, err := offsetsAt(ctx, m, parts, timestamp, level)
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

// partitionOffset is the ListOffsets result for one partition.
type partitionOffset struct {
	offset model.Offset
	err    error
}

// listOffsets sends one request per leader and returns the results in partition order.
func listOffsets(ctx context.Context, m *cluster.Map, parts []model.Partition, timestamp int64, level isolation) []partitionOffset {
	requests := make(map[cluster.Broker]*wire.ListOffsetsRequest)
	answers := make(map[model.Partition]partitionOffset, len(parts))
	of := indexesByTopic(parts)
	topics := slices.Sorted(maps.Keys(of))
	learnTopics(ctx, m, topics)
	for _, topic := range topics {
		_, unknown := m.Topic(ctx, topic) // The map does not cache failures and would ask again for each partition.
		for _, p := range partitionsIn(topic, of[topic]) {
			b, err := cluster.Broker(nil), unknown
			if err == nil {
				b, err = m.Leader(ctx, topic, p.Index)
			}
			if err != nil {
				answers[p] = partitionOffset{model.NoOffset, err}
				continue
			}
			req := requests[b]
			if req == nil {
				req = wire.NewListOffsetsRequest()
				req.ReplicaID, req.IsolationLevel = -1, int8(level)
				requests[b] = req
			}
			if n := len(req.Topics); n == 0 || req.Topics[n-1].Name != topic {
				wire.Extend(&req.Topics).Name = topic
			}
			q := wire.Extend(&req.Topics[len(req.Topics)-1].Partitions)
			q.PartitionIndex, q.CurrentLeaderEpoch, q.Timestamp = p.Index, -1, timestamp
		}
	}
	for b, req := range requests {
		askOffsets(ctx, b, req, answers)
	}
	out := make([]partitionOffset, len(parts))
	for i, p := range parts {
		out[i] = answers[p]
	}
	return out
}

// askOffsets queries one leader and records the result for each partition.
func askOffsets(ctx context.Context, b cluster.Broker, req *wire.ListOffsetsRequest, answers map[model.Partition]partitionOffset) {
	note := func(topic string, index int32, offset int64, err error) {
		p := model.Partition{Topic: topic, Index: index}
		answers[p] = partitionOffset{model.Offset(offset), nil}
		if err != nil {
			answers[p] = partitionOffset{model.NoOffset, fmt.Errorf("offsets of %s: %w", p, err)}
		}
	}
	resp, err := ask[*wire.ListOffsetsResponse](ctx, b, req)
	if err == nil {
		err = errors.New("the response does not match the request")
	}
	for _, t := range req.Topics {
		for _, q := range t.Partitions {
			note(t.Name, q.PartitionIndex, 0, err) // The response overwrites this.
		}
	}
	if resp == nil {
		return
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			note(t.Name, p.PartitionIndex, p.Offset, refusal(p.ErrorCode, nil))
		}
	}
}
