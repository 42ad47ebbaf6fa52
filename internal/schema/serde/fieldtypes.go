package serde

import (
	"github.com/barnabas-log/barnabas/internal/schema/fieldtype"
	"github.com/barnabas-log/barnabas/internal/schema/protocodec"
)

// FieldTypes returns the types of the fields that [Codec.Encode] takes in the readable form. message is as for [Codec.Indexes].
func (c *Codec) FieldTypes(message string) (fieldtype.Lookup, error) {
	switch format := c.codec.(type) {
	case avroCodec:
		return format.transcoder.FieldType, nil
	case protobuf:
		indexes, err := c.Indexes(message)
		if err != nil {
			return nil, err
		}
		kind, _, err := format.message(indexes)
		return func(names ...string) fieldtype.Set { return protocodec.FieldType(kind, names...) }, err
	}
	return c.codec.(jsonSchema).schema.FieldType, nil
}
