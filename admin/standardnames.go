package admin

import (
	"context"

	"github.com/barnabas-log/barnabas/model"
)

// This file offers some operations under the names that Kafka's other clients use.

// SpecialTimestamp is another name for [Place].
type SpecialTimestamp = Place

// MaxTimestamp is another name for [Youngest].
const MaxTimestamp = Youngest

// DescribeCluster is another name for [Client.Overview].
func (c *Client) DescribeCluster(ctx context.Context) (Overview, error) { return c.Overview(ctx) }

// DescribeConfigs is another name for [Client.Settings].
func (c *Client) DescribeConfigs(ctx context.Context, resources []Resource, names ...string) (map[Resource][]Setting, error) {
	return c.Settings(ctx, resources, names...)
}

// IncrementalAlterConfigs is another name for [Client.ChangeSettings].
func (c *Client) IncrementalAlterConfigs(ctx context.Context, changes map[Resource][]Change) error {
	return c.ChangeSettings(ctx, changes)
}

// StartOffsets is another name for [Client.Starts].
func (c *Client) StartOffsets(ctx context.Context, topics ...string) (map[model.Partition]model.Offset, error) {
	return c.Starts(ctx, topics...)
}

// EndOffsets is another name for [Client.Ends].
func (c *Client) EndOffsets(ctx context.Context, topics ...string) (map[model.Partition]model.Offset, error) {
	return c.Ends(ctx, topics...)
}
