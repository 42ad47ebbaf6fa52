package serde

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/schema/jsontree"
)

var errNoSchema = errors.New("it names no schema")

// Display is like [Registry.DecodePayload], but its JSON is for people, and cannot always be encoded again. typeName is that of
// the Avro type or Protobuf message, and empty for JSON Schema.
func (r *Registry) Display(ctx context.Context, p Payload) (text []byte, typeName string, err error) {
	id, data, ok := p.Split()
	if !ok {
		return nil, "", errNoSchema
	}
	c, err := r.codec(ctx, cacheKey{id, p.Subject()})
	if err != nil {
		return nil, "", &SchemaError{id, err}
	}
	toJSON := c.toJSON
	switch c := c.(type) {
	case avroCodec:
		toJSON, typeName = c.toReadableJSON, c.shape.TypeName()
	case protobuf:
		if kind, _, err := c.message(data); err == nil { // toJSON reports the error.
			toJSON, typeName = c.toReadableJSON, string(kind.FullName())
		}
	}
	if text, err = toJSON(data); err != nil {
		return nil, "", fmt.Errorf("it does not fit schema %v: %w", id, err)
	}
	return text, typeName, nil
}

func (a avroCodec) toReadableJSON(data []byte) ([]byte, error) {
	value, err := a.decode(data)
	if err == nil {
		value, err = a.jsonTree(value)
	}
	if err != nil {
		return nil, err
	}
	return []byte(jsontree.Format(a.shape.Readable(value))), nil
}

// EncodeLike encodes JSON with the schema and the message type of another payload. If that has its schema ID in a record header,
// the result needs the same header.
func (r *Registry) EncodeLike(ctx context.Context, original Payload, text []byte) ([]byte, error) {
	id, body, ok := original.Split()
	if !ok {
		return nil, errNoSchema
	}
	s, err := r.Fetch(ctx, id, original.Subject())
	if err != nil {
		return nil, &SchemaError{id, err}
	}
	if err := s.CheckNoEncryption(); err != nil {
		return nil, err
	}
	c, err := r.compile(ctx, s)
	if err != nil {
		return nil, &SchemaError{id, err}
	}
	fromJSON := c.fromJSON
	if p, ok := c.(protobuf); ok {
		kind, rest, err := p.message(body)
		if err != nil {
			return nil, err
		}
		indexes := body[:len(body)-len(rest)]
		body, fromJSON = rest, func(text []byte) ([]byte, error) { return p.encodeAt(indexes, kind, text) }
	}
	if len(body) > len(original.Data) {
		return nil, errors.New("the header with its schema ID has extra bytes")
	}
	data, err := fromJSON(text)
	if err != nil {
		return nil, fmt.Errorf("it does not fit schema %v: %w", id, err)
	}
	return append(slices.Clone(original.Data[:len(original.Data)-len(body)]), data...), nil
}
