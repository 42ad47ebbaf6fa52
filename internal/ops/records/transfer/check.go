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

// NewCheck reads the limits of a topic. It checks none if the topic does not exist, or if the user may not read its settings.
func NewCheck(ctx context.Context, m *cluster.Map, topic string, codec record.Codec) *Check {
	return &Check{limits: LimitsOf(settingValues(ctx, admin.New(m), topic)), codec: codec}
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
