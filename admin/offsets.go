package admin

import (
	"context"
	"strings"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// The special timestamps of an [OffsetQuery].
const (
	LatestTimestamp   = -1 // The high watermark, or the last stable offset.
	EarliestTimestamp = -2 // The log start offset.
)

// OffsetQuery selects an offset in each partition.
type OffsetQuery struct {
	// Timestamp is in Unix milliseconds, or one of the special timestamps. A time selects the first record at or
	// after it.
	Timestamp int64
	// ReadCommitted makes a partition end at its last stable offset.
	ReadCommitted bool
}

// ListOffsets returns an offset for each partition, or model.NoOffset if no record matches. It sends one request to
// each leader.
func (c *Client) ListOffsets(ctx context.Context, q OffsetQuery, partitions ...model.Partition) (map[model.Partition]model.Offset, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	partitions = distinct(partitions)
	c.prefetch(ctx, topicNamesOf(partitions))
	return c.listOffsets(ctx, q, partitions)
}

func (c *Client) listOffsets(ctx context.Context, q OffsetQuery, partitions []model.Partition) (map[model.Partition]model.Offset, error) {
	const consumerReplicaID = -1
	found := make(map[model.Partition]model.Offset, len(partitions))
	err := sendToLeaders(ctx, c, partitions, func(parts []model.Partition) wire.Request {
		return listOffsetsRequest(ctx, consumerReplicaID, q, parts)
	}, func(resp *wire.ListOffsetsResponse, reject func(model.Partition, int16, *string)) {
		readOffsets(resp, found, reject)
	})
	return found, err
}

// LogEndOffsets returns the log end offsets of a broker's replicas, whether it leads them or not. It needs ClusterAction on
// the cluster. On Barnabas, Alter on the cluster is enough too.
func (c *Client) LogEndOffsets(ctx context.Context, id model.NodeID, partitions ...model.Partition) (map[model.Partition]model.Offset, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	const debuggingReplicaID = -2 // With this replica id, followers respond too.
	found := make(map[model.Partition]model.Offset, len(partitions))
	req := listOffsetsRequest(ctx, debuggingReplicaID, OffsetQuery{Timestamp: LatestTimestamp}, partitions)
	var failed Errors
	err := sendToNode(ctx, c, id, "log end offsets", req, func(resp *wire.ListOffsetsResponse) {
		readOffsets(resp, found, func(p model.Partition, code int16, message *string) { failed.add(id, p.String(), code, message) })
	})
	failed.join(id, err)
	return found, failed.orNil()
}

func listOffsetsRequest(ctx context.Context, replicaID int32, q OffsetQuery, partitions []model.Partition) *wire.ListOffsetsRequest {
	req := wire.NewListOffsetsRequest()
	req.ReplicaID, req.TimeoutMs = replicaID, requestTimeoutMs(ctx)
	if q.ReadCommitted {
		req.IsolationLevel = 1
	}
	byTopic(partitions, func(topic string, indexes []int32) {
		t := wire.Extend(&req.Topics)
		t.Name = topic
		for _, i := range indexes {
			p := wire.Extend(&t.Partitions)
			p.PartitionIndex, p.Timestamp = i, q.Timestamp
		}
	})
	return req
}

// readOffsets adds the offsets of a response to found, and passes each partition's error code to reject.
func readOffsets(resp *wire.ListOffsetsResponse, found map[model.Partition]model.Offset, reject func(model.Partition, int16, *string)) {
	for i := range resp.Topics {
		for _, p := range resp.Topics[i].Partitions {
			at := model.Partition{Topic: strings.Clone(resp.Topics[i].Name), Index: p.PartitionIndex}
			reject(at, p.ErrorCode, nil)
			if p.ErrorCode == int16(wire.None) {
				found[at] = model.Offset(p.Offset)
			}
		}
	}
}
