package transfer

import (
	"context"
	"fmt"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/record"
)

// Check is a pass over a file that writes nothing. It counts the records, and fails for one that the topic would reject.
type Check struct {
	// Records and Bytes are what a write would report.
	Records, Bytes int64

	limits Limits
	codec  record.Codec
}

// NewCheck reads the limits of a topic. It checks none if the user may not read its settings.
func NewCheck(ctx context.Context, m *cluster.Map, topic string, codec record.Codec) *Check {
	return &Check{limits: LimitsOf(settingValues(ctx, admin.New(m), topic)), codec: codec}
}

// NewCheckOfDefaults is like [NewCheck] for a topic that the broker has yet to create.
func NewCheckOfDefaults(ctx context.Context, m *cluster.Map, codec record.Codec) *Check {
	nodes, _ := m.Nodes(ctx) // An unknown limit is left to the broker.
	if len(nodes) == 0 {
		return new(Check)
	}
	defaults := valuesOf(settingsOf(ctx, admin.New(m), admin.Resource{Kind: admin.BrokerResource, Name: fmt.Sprintf("%d", nodes[0].ID)}))
	settings := map[string]string{"max.message.bytes": defaults["message.max.bytes"], "cleanup.policy": defaults["log.cleanup.policy"]}
	return &Check{limits: LimitsOf(settings), codec: codec}
}

// Visit takes the record of a line.
func (c *Check) Visit(r *cluster.Record, line int) error {
	if err := c.limits.Check(r, c.codec); err != nil {
		return fmt.Errorf("line %d: %w", line, err)
	}
	c.Records++
	c.Bytes += int64(len(r.Key) + len(r.Value))
	return nil
}
