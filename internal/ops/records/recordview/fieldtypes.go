package recordview

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/schema/fieldtype"
)

// FieldTypes returns the types of the schema with which [View.Encode] encodes a part that names none. It returns nil without a schema.
func (v *View) FieldTypes(ctx context.Context, topic string, side Side) (_ fieldtype.Lookup, err error) {
	c := v.Plan(side).File
	if v.Plan(side).Source == FromRegistry {
		c, err = v.writer(ctx, writerQuery{topic: topic, side: side})
	}
	if c == nil {
		return nil, err
	}
	if err := c.checkMessage(); err != nil {
		return nil, err
	}
	return c.codec.FieldTypes(c.message)
}
