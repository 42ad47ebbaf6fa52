package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// NewTopic describes a topic to create.
type NewTopic struct {
	Name string
	// Partitions and Replicas (the replication factor) use the broker's defaults if they are 0.
	Partitions int32
	Replicas   int16
	// Placed assigns each partition's replicas by hand instead, with the preferred leader first.
	Placed [][]model.NodeID
	// Config holds the topic's configuration overrides.
	Config map[string]string
}

// CreateTopics creates topics.
func (c *Client) CreateTopics(ctx context.Context, topics ...NewTopic) error {
	_, err := c.createTopics(ctx, topics, false)
	return err
}

// CheckTopics validates topics without creating them.
func (c *Client) CheckTopics(ctx context.Context, topics ...NewTopic) error {
	_, err := c.createTopics(ctx, topics, true)
	return err
}

// Created describes a created topic, including the defaults that the broker applied.
type Created struct {
	Name string
	ID   model.TopicID
	// Partitions and Replicas are -1 if they were defaulted and the broker does not report them.
	Partitions int32
	Replicas   int16
}

// CreateAndDescribeTopics is like [Client.CreateTopics], but also describes the created topics.
func (c *Client) CreateAndDescribeTopics(ctx context.Context, topics ...NewTopic) ([]Created, error) {
	return c.createTopics(ctx, topics, false)
}

func (c *Client) createTopics(ctx context.Context, topics []NewTopic, check bool) ([]Created, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewCreateTopicsRequest()
	req.TimeoutMs, req.ValidateOnly = requestTimeoutMs(ctx), check
	for _, t := range topics {
		x := wire.Extend(&req.Topics)
		x.Name, x.NumPartitions, x.ReplicationFactor = t.Name, cmp.Or(t.Partitions, -1), cmp.Or(t.Replicas, -1)
		for i, nodes := range t.Placed {
			x.NumPartitions, x.ReplicationFactor = -1, -1
			a := wire.Extend(&x.Assignments)
			a.PartitionIndex, a.BrokerIDs = int32(i), int32s(nodes)
		}
		for _, key := range slices.Sorted(maps.Keys(t.Config)) {
			s := wire.Extend(&x.Configs)
			s.Name, s.Value = key, new(t.Config[key])
		}
	}
	if err := c.fillInDefaults(ctx, req.Topics); err != nil {
		return nil, err
	}
	resp, wasRepeated, err := sendAcrossFailover[*wire.CreateTopicsResponse](ctx, c, "create topics", c.c.Controller, req)
	if err != nil {
		return nil, err
	}
	var created []Created
	var failed Errors
	for i := range resp.Topics {
		t := &resp.Topics[i]
		c.c.Forget(t.Name)
		if t.ErrorCode == int16(wire.None) {
			fillInRequested(t, req)
			created = append(created, Created{strings.Clone(t.Name), model.TopicID(t.TopicID), t.NumPartitions, t.ReplicationFactor})
		}
		failed.add(model.NoNode, "topic "+t.Name, t.ErrorCode, t.ErrorMessage)
		if wasRepeated && !check && t.ErrorCode == int16(wire.TopicAlreadyExists) { // It stays an error, because the topic may be another client's.
			last := failed[len(failed)-1]
			last.Err = fmt.Errorf("%w (%w)", last.Err, ErrRepeated)
		}
	}
	return created, failed.orNil()
}

// DeleteTopics removes topics with all their records.
func (c *Client) DeleteTopics(ctx context.Context, names ...string) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewDeleteTopicsRequest()
	req.TimeoutMs, req.TopicNames = requestTimeoutMs(ctx), names
	resp, wasRepeated, err := sendAcrossFailover[*wire.DeleteTopicsResponse](ctx, c, "delete topics", c.c.Controller, req)
	if err != nil {
		return err
	}
	var failed Errors
	for i := range resp.Responses {
		t := &resp.Responses[i]
		if t.Name != nil {
			c.c.Forget(*t.Name)
			failed.add(model.NoNode, "topic "+*t.Name, unlessOwnEffect(t.ErrorCode, wasRepeated, wire.UnknownTopicOrPartition), t.ErrorMessage)
		}
	}
	return failed.orNil()
}

// Topics describes the named topics, or all topics, sorted by name.
func (c *Client) Topics(ctx context.Context, names ...string) ([]cluster.Topic, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	resp, err := sendToAny[*wire.MetadataResponse](ctx, c, "topics", metadataRequest(names))
	if err != nil {
		return nil, err
	}
	return topicsOf(resp)
}

// AddPartitions increases a topic's partition count to total. Keys may map to other partitions afterwards.
func (c *Client) AddPartitions(ctx context.Context, topic string, total int32) error {
	return c.addPartitions(ctx, topic, total, false)
}

// CheckPartitions validates a new partition count without applying it.
func (c *Client) CheckPartitions(ctx context.Context, topic string, total int32) error {
	return c.addPartitions(ctx, topic, total, true)
}

func (c *Client) addPartitions(ctx context.Context, topic string, total int32, check bool) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewCreatePartitionsRequest()
	req.TimeoutMs, req.ValidateOnly = requestTimeoutMs(ctx), check
	t := wire.Extend(&req.Topics)
	t.Name, t.Count, t.Assignments = topic, total, nil
	resp, wasRepeated, err := sendAcrossFailover[*wire.CreatePartitionsResponse](ctx, c, "topic "+topic, c.c.Controller, req)
	if err != nil {
		return err
	}
	c.c.Forget(topic)
	var failed Errors
	for i := range resp.Results {
		failed.add(model.NoNode, "topic "+resp.Results[i].Name, resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage)
	}
	if wasRepeated && !check && errors.Is(failed, wire.InvalidPartitions) {
		if found, _ := c.Topics(ctx, topic); len(found) == 1 && len(found[0].Partitions) == int(total) {
			return nil
		}
	}
	return failed.orNil()
}

// DeleteRecords deletes each partition's records before the given offset; -1 means the high watermark. It returns
// the new log start offsets.
func (c *Client) DeleteRecords(ctx context.Context, before map[model.Partition]model.Offset) (map[model.Partition]model.Offset, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	starts := make(map[model.Partition]model.Offset, len(before))
	err := sendToLeaders(ctx, c, slices.Collect(maps.Keys(before)), func(parts []model.Partition) wire.Request {
		req := wire.NewDeleteRecordsRequest()
		req.TimeoutMs = requestTimeoutMs(ctx)
		byTopic(parts, func(topic string, indexes []int32) {
			t := wire.Extend(&req.Topics)
			t.Name = topic
			for _, i := range indexes {
				p := wire.Extend(&t.Partitions)
				p.PartitionIndex, p.Offset = i, int64(before[model.Partition{Topic: topic, Index: i}])
			}
		})
		return req
	}, func(resp *wire.DeleteRecordsResponse, reject func(model.Partition, int16, *string)) {
		for i := range resp.Topics {
			for _, p := range resp.Topics[i].Partitions {
				at := model.Partition{Topic: strings.Clone(resp.Topics[i].Name), Index: p.PartitionIndex}
				reject(at, p.ErrorCode, nil)
				if p.ErrorCode == int16(wire.None) {
					starts[at] = model.Offset(p.LowWatermark)
				}
			}
		}
	})
	return starts, err
}

// StartOffsets returns the log start offset of each partition of the topics.
func (c *Client) StartOffsets(ctx context.Context, topics ...string) (map[model.Partition]model.Offset, error) {
	return c.offsets(ctx, EarliestTimestamp, topics)
}

// EndOffsets returns the high watermark of each partition of the topics.
func (c *Client) EndOffsets(ctx context.Context, topics ...string) (map[model.Partition]model.Offset, error) {
	return c.offsets(ctx, LatestTimestamp, topics)
}

// OffsetsSince returns each partition's first offset with a timestamp at or after a time, or model.NoOffset if
// there is none.
func (c *Client) OffsetsSince(ctx context.Context, at time.Time, topics ...string) (map[model.Partition]model.Offset, error) {
	return c.offsets(ctx, max(0, at.UnixMilli()), topics)
}

// SpecialTimestamp is one of the special timestamps of ListOffsets, with Kafka's numbering.
type SpecialTimestamp int64

// The special timestamps other than those of [Client.StartOffsets] and [Client.EndOffsets].
const (
	// MaxTimestamp is the record with the highest timestamp.
	MaxTimestamp SpecialTimestamp = -3
	// LocalStart is the local log start offset, TieredEnd the last offset in remote storage, and PendingUpload the
	// next offset to upload (KIP-405).
	LocalStart    SpecialTimestamp = -4
	TieredEnd     SpecialTimestamp = -5
	PendingUpload SpecialTimestamp = -6
)

// minVersion returns the first ListOffsets version that supports the value. Older versions treat it as a time.
func (t SpecialTimestamp) minVersion() int16 {
	return map[SpecialTimestamp]int16{MaxTimestamp: 7, LocalStart: 8, TieredEnd: 9, PendingUpload: 11}[t]
}

// OffsetsAt returns each partition's offset for a special timestamp, or model.NoOffset if there is none.
func (c *Client) OffsetsAt(ctx context.Context, at SpecialTimestamp, topics ...string) (map[model.Partition]model.Offset, error) {
	oldest := wire.UpTo{Request: wire.NewApiVersionsRequest()} // Newer versions require the client software name.
	versions, err := sendToAny[*wire.ApiVersionsResponse](ctx, c, "offsets", oldest)
	if err != nil {
		return nil, err
	}
	for _, k := range versions.ApiKeys {
		if wire.Key(k.ApiKey) == wire.ListOffsetsKey && k.MaxVersion < at.minVersion() {
			return nil, &Error{model.NoNode, "offsets", fmt.Errorf("the broker does not support this special timestamp: %w", wire.UnsupportedVersion)}
		}
	}
	return c.offsets(ctx, int64(at), topics)
}

// offsets lists offsets for a time in milliseconds or a special timestamp.
func (c *Client) offsets(ctx context.Context, at int64, topics []string) (map[model.Partition]model.Offset, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	parts, err := c.partitionsOf(ctx, topics)
	if err != nil {
		return nil, err
	}
	return c.listOffsets(ctx, OffsetQuery{Timestamp: at}, parts)
}

func int32s(nodes []model.NodeID) []int32 {
	out := make([]int32, len(nodes))
	for i, n := range nodes {
		out[i] = int32(n)
	}
	return out
}

func nodeIDs(ids []int32) []model.NodeID {
	out := make([]model.NodeID, len(ids))
	for i, id := range ids {
		out[i] = model.NodeID(id)
	}
	return out
}
