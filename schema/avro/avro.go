// Package avro encodes and decodes records with Avro schemas from a registry. It maps values as github.com/twmb/avro does:
// a struct field has a tag such as `avro:"name"`, and a pointer is a union with null.
package avro

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/twmb/avro"

	"github.com/barnabas-log/barnabas/internal/schema/avroschema"
	"github.com/barnabas-log/barnabas/internal/schema/registryclient"
	"github.com/barnabas-log/barnabas/internal/schema/typed"
	"github.com/barnabas-log/barnabas/schema"
)

// New returns a codec that writes with the schema in text, and reads other versions by Avro's rules of schema resolution.
// It contacts the registry only if there are references.
func New[T any](ctx context.Context, o schema.Options, text string, references ...schema.Reference) (schema.Codec[T], error) {
	r, err := typed.NewRegistry(o)
	if err != nil {
		return nil, err
	}
	f := &format[T]{schema: registryclient.Schema{Text: text}, isKey: o.Key}
	source, err := r.Resolve(ctx, &f.schema, references)
	if err != nil {
		return nil, err
	}
	if f.compiled, err = compile(source); err != nil {
		return nil, fmt.Errorf("avro: %w", err)
	}
	return typed.New(r, "AVRO", f), nil
}

type compiled struct {
	library *avro.Schema
	shape   *avroschema.Schema
	// isRaw means that the schema is "bytes". Confluent's serializers write such values without a length prefix.
	isRaw bool
}

func compile(s *registryclient.Source, without ...string) (c compiled, err error) {
	if c.shape, err = avroschema.Parse(s.Text, s.Ordered, false); err == nil {
		c.library, err = avroschema.ForLibrary(s.Text, s.Ordered, without...)
	}
	c.isRaw = err == nil && string(c.library.Canonical()) == `"bytes"`
	return c, err
}

type format[T any] struct {
	compiled
	schema registryclient.Schema
	isKey  bool
}

func (f *format[T]) Schema(context.Context) (*registryclient.Schema, error) { return &f.schema, nil }

func (f *format[T]) Append(dst []byte, value T) ([]byte, error) {
	all, err := f.library.AppendEncode(dst, value)
	if err != nil {
		return nil, err
	}
	switch data := all[len(dst):]; {
	case f.isRaw:
		_, n := binary.Varint(data)
		all = append(all[:len(dst)], data[n:]...)
	case f.isKey:
		err = f.shape.Canonicalize(data, math.MaxInt64)
	}
	return all, err
}

func (f *format[T]) Reader(source *registryclient.Source) (func([]byte) (T, error), error) {
	writer, err := compile(source, "default") // Some serializers register invalid defaults, and only the reader's apply.
	if err != nil {
		return nil, err
	}
	resolved, prepare, err := f.resolve(writer)
	if err != nil {
		return nil, err
	}
	schemaBytes := len(writer.library.Canonical())
	return func(data []byte) (value T, _ error) {
		if writer.isRaw {
			data = append(binary.AppendVarint(nil, int64(len(data))), data...)
		}
		data, err := prepare(data, registryclient.DecodedLimit(len(data), schemaBytes))
		if err != nil {
			return value, err
		}
		rest, err := resolved.Decode(data, &value)
		if err == nil && len(rest) > 0 {
			err = fmt.Errorf("%d bytes follow the value", len(rest))
		}
		return value, err
	}, nil
}

// resolve returns the decoder for a writer's data, and the function that checks the data and prepares it for that decoder.
func (c compiled) resolve(writer compiled) (*avro.Schema, func(data []byte, limit int64) ([]byte, error), error) {
	resolved, err := avro.Resolve(writer.library, c.library)
	if err == nil {
		return resolved, func(data []byte, limit int64) ([]byte, error) { return data, writer.shape.CheckSize(data, limit) }, nil
	}
	narrowed := avroschema.Narrow(c.shape, writer.shape)
	if narrowed == nil {
		return nil, nil, err
	}
	if resolved, err = avroschema.ForLibrary(narrowed.Text(), nil); err == nil {
		resolved, err = avro.Resolve(resolved, c.library)
	}
	return resolved, narrowed.Convert, err
}
