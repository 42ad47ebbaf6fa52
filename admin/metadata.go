package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Metadata is one Metadata response, so its brokers and topics are consistent with each other.
type Metadata struct {
	ClusterID  string
	Controller model.NodeID
	// Nodes are the live brokers, sorted by id.
	Nodes []cluster.Node
	// Topics are sorted by name.
	Topics []cluster.Topic
}

// Metadata describes the live brokers and the named topics, or all topics. It also refreshes the routing of a
// [cluster.Map]. A topic that the broker reports an error for is omitted, and has an entry in the returned [Errors].
func (c *Client) Metadata(ctx context.Context, topics ...string) (Metadata, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	if len(topics) == 0 {
		topics = nil
	}
	resp, err := c.metadata(ctx, topics)
	if err != nil {
		return Metadata{}, err
	}
	o := overviewOf(resp)
	m := Metadata{ClusterID: o.ClusterID, Controller: o.Controller, Nodes: o.Nodes}
	slices.SortFunc(m.Nodes, func(a, b cluster.Node) int { return cmp.Compare(a.ID, b.ID) })
	m.Topics, err = topicsOf(resp)
	return m, err
}

func (c *Client) metadata(ctx context.Context, topics []string) (resp *wire.MetadataResponse, err error) {
	cache, ok := c.c.(metadataCache)
	if !ok {
		return sendToAny[*wire.MetadataResponse](ctx, c, "metadata", metadataRequest(topics))
	}
	err = c.retryAttempts(ctx, func(ctx context.Context) (err error) {
		resp, err = cache.Metadata(ctx, topics, false)
		return err
	})
	if err != nil {
		return nil, &Error{model.NoNode, "metadata", err}
	}
	return resp, nil
}

// metadataRequest requests the named topics, or all topics, without creating any.
func metadataRequest(topics []string) *wire.MetadataRequest {
	req := wire.NewMetadataRequest()
	req.AllowAutoTopicCreation, req.Topics = false, nil
	for _, name := range topics {
		req.Topics = append(req.Topics, wire.MetadataRequestTopic{Name: &name})
	}
	return req
}

// topicsOf returns the topics of a response, sorted by name, and the errors of the others.
func topicsOf(resp *wire.MetadataResponse) (topics []cluster.Topic, _ error) {
	var failed Errors
	for i := range resp.Topics {
		switch t := &resp.Topics[i]; {
		case t.Name == nil:
		case t.ErrorCode != int16(wire.None):
			failed.add(model.NoNode, "topic "+*t.Name, t.ErrorCode, nil)
		default:
			topics = append(topics, cluster.TopicOf(t))
		}
	}
	slices.SortFunc(topics, func(a, b cluster.Topic) int { return strings.Compare(a.Name, b.Name) })
	return topics, failed.orNil()
}

// GroupCoordinator returns the broker that coordinates a group. The group need not exist.
func (c *Client) GroupCoordinator(ctx context.Context, group string) (cluster.Node, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	const lastSingleKeyVersion = 3 // All brokers support this form of the request.
	req := wire.NewFindCoordinatorRequest()
	req.KeyType, req.CoordinatorKey = int8(cluster.OfGroup), group
	resp, err := sendToAny[*wire.FindCoordinatorResponse](ctx, c, "group "+group, wire.UpTo{Request: req, Version: lastSingleKeyVersion})
	if err != nil {
		return cluster.Node{}, err
	}
	if err := cluster.ResponseError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return cluster.Node{}, &Error{model.NoNode, "group " + group, c.explainCoordinator(ctx, cluster.OfGroup, err)}
	}
	return nodeAt(resp.NodeID, resp.Host, resp.Port, nil), nil
}

// VersionRange is the inclusive range of versions that a broker supports for an API.
type VersionRange struct{ Min, Max int16 }

// APIVersions returns the APIs that a broker supports.
func (c *Client) APIVersions(ctx context.Context, id model.NodeID) (map[wire.Key]VersionRange, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "barnabas", "admin"
	versions := map[wire.Key]VersionRange{}
	err := sendToNode(ctx, c, id, "API versions", req, func(resp *wire.ApiVersionsResponse) {
		for _, api := range resp.ApiKeys {
			versions[wire.Key(api.ApiKey)] = VersionRange{api.MinVersion, api.MaxVersion}
		}
	})
	return versions, err
}

// ErrWrongBroker means that [VerifyBroker] reached another broker than the expected one.
var ErrWrongBroker = errors.New("the address leads to another broker")

// VerifyBroker checks that a connection leads to the broker with the given cluster id and node id. It does not retry.
func VerifyBroker(ctx context.Context, b cluster.Broker, clusterID string, id model.NodeID) error {
	described, err := cluster.Request[*wire.DescribeClusterResponse](ctx, b, wire.NewDescribeClusterRequest())
	if err == nil {
		err = cluster.ResponseError(described.ErrorCode, described.ErrorMessage)
	}
	if err != nil {
		return err
	}
	if described.ClusterID != clusterID {
		return fmt.Errorf("%w: of cluster %s", ErrWrongBroker, described.ClusterID)
	}
	// No response names the broker that sent it, but a broker describes only its own configuration.
	req := wire.NewDescribeConfigsRequest()
	resource := wire.Extend(&req.Resources)
	resource.ResourceType, resource.ResourceName, resource.ConfigurationKeys = int8(BrokerResource), strconv.Itoa(int(id)), []string{"node.id"}
	configs, err := cluster.Request[*wire.DescribeConfigsResponse](ctx, b, req)
	if err != nil {
		return err
	}
	for _, r := range configs.Results {
		if wire.ErrorCode(r.ErrorCode) == wire.InvalidRequest {
			return fmt.Errorf("%w: %w", ErrWrongBroker, cluster.ResponseError(r.ErrorCode, r.ErrorMessage))
		}
	}
	return nil
}
