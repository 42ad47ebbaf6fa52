package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// This file has the fallbacks for older brokers.

// isUnsupported reports whether a broker does not support a request or one of its fields.
func isUnsupported(err error) bool {
	return errors.Is(err, conn.ErrUnsupported) || errors.As(err, new(*wire.EncodeError))
}

// overviewFromMetadata builds the overview from a Metadata response, for brokers before Kafka 4.
func (c *Client) overviewFromMetadata(ctx context.Context) (Overview, error) {
	req := wire.NewMetadataRequest()
	req.Topics = []wire.MetadataRequestTopic{}
	resp, err := sendToAny[*wire.MetadataResponse](ctx, c, "cluster", req)
	if err != nil {
		return Overview{}, err
	}
	return overviewOf(resp), nil
}

func overviewOf(resp *wire.MetadataResponse) Overview {
	o := Overview{ClusterID: stringOrEmpty(resp.ClusterID), Controller: model.NodeID(resp.ControllerID)}
	for _, b := range resp.Brokers {
		o.Nodes = append(o.Nodes, nodeAt(b.NodeID, b.Host, b.Port, b.Rack))
	}
	return o
}

// fillInDefaults fills in default partition counts and replication factors from the controller's configuration. Brokers
// before Kafka 2.4 reject -1 (KIP-464).
func (c *Client) fillInDefaults(ctx context.Context, topics []wire.CreateTopicsRequestCreatableTopic) error {
	open := func(t wire.CreateTopicsRequestCreatableTopic) bool {
		return len(t.Assignments) == 0 && (t.NumPartitions == -1 || t.ReplicationFactor == -1)
	}
	if !slices.ContainsFunc(topics, open) || !c.needsExplicitCounts(ctx) {
		return nil
	}
	partitions, replicas, err := c.defaultCounts(ctx)
	if err != nil {
		return &Error{model.NoNode, "create topics", fmt.Errorf("brokers before Kafka 2.4 need an explicit partition count and replication factor: %v", err)}
	}
	for i, t := range topics {
		if open(t) && t.NumPartitions == -1 {
			topics[i].NumPartitions = partitions
		}
		if open(t) && t.ReplicationFactor == -1 {
			topics[i].ReplicationFactor = replicas
		}
	}
	return nil
}

// needsExplicitCounts reports that the controller is known to be older than Kafka 2.4.
func (c *Client) needsExplicitCounts(ctx context.Context) bool {
	const chooses = 4 // The first version of CreateTopics that accepts -1.
	resp, err := send[*wire.ApiVersionsResponse](ctx, c, c.c.Controller, wire.UpTo{Request: wire.NewApiVersionsRequest()})
	if err != nil {
		return false
	}
	for _, api := range resp.ApiKeys {
		if wire.Key(api.ApiKey) == wire.CreateTopicsKey {
			return api.MaxVersion < chooses
		}
	}
	return false
}

// defaultCounts returns the controller's num.partitions and default.replication.factor.
func (c *Client) defaultCounts(ctx context.Context) (partitions int32, replicas int16, err error) {
	o, err := c.overviewFromMetadata(ctx)
	if err != nil {
		return 0, 0, err
	}
	of := Resource{BrokerResource, strconv.Itoa(int(o.Controller))}
	found, err := c.DescribeConfigs(ctx, []Resource{of}, "num.partitions", "default.replication.factor")
	numbers := map[string]int{}
	for _, s := range found[of] {
		numbers[s.Name], _ = strconv.Atoi(stringOrEmpty(s.Value)) // An unreadable value becomes 0, which the broker rejects.
	}
	return int32(numbers["num.partitions"]), int16(numbers["default.replication.factor"]), err
}

// fillInRequested fills in the requested partition count and replication factor if the response lacks them.
func fillInRequested(t *wire.CreateTopicsResponseCreatableTopicResult, req *wire.CreateTopicsRequest) {
	if t.NumPartitions >= 0 {
		return
	}
	for _, x := range req.Topics {
		if x.Name == t.Name {
			t.NumPartitions, t.ReplicationFactor = x.NumPartitions, x.ReplicationFactor
		}
	}
}
