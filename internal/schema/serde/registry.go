// Package serde converts between JSON and values whose schema is in a schema registry. It supports Avro, Protobuf
// and JSON Schema in Confluent's wire format.
package serde

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/schema/registryclient"
)

const (
	// maxCached bounds the cache. Without a bound, values that merely look like they start with a schema ID would make
	// it grow forever.
	maxCached = 10_000
)

// Registry is a client of a schema registry that speaks Confluent's REST interface. It is safe for concurrent use.
type Registry struct {
	*registryclient.Client
	// ConfluentJSON converts as Confluent's REST Proxy does: Protobuf fields get their JSON names and proto2 defaults,
	// fields that an Avro schema lacks are dropped, and JSON strings get Jackson's escapes. It must be set before the
	// first use.
	ConfluentJSON bool
	// FillJSONDefaults makes encoders add the missing properties for which a JSON Schema has a default.
	FillJSONDefaults bool
	// Warn, if set, is told of the first record of each schema that may have been read as the wrong Protobuf message.
	Warn func(warning string)

	mu     sync.Mutex
	codecs map[cacheKey]codec // Schemas are immutable. A nil entry caches an unknown ID.
}

// cacheKey includes the subject, because each context has its own IDs.
type cacheKey struct {
	id      SchemaID
	subject string
}

// codec converts the data after the schema ID to and from JSON.
type codec interface {
	toJSON(data []byte) ([]byte, error)
	fromJSON(text []byte) ([]byte, error)
	validate(data []byte) error
}

// New returns a client for the registry at address. That is a URL, which may include a user and password, or several
// URLs of one registry that are separated by commas.
func New(address string, timeout time.Duration) (*Registry, error) {
	return NewAt(address, &http.Client{Timeout: timeout})
}

// NewAt is like [New] with a given HTTP client.
func NewAt(address string, client *http.Client) (*Registry, error) {
	c, err := registryclient.New(address, client)
	if err != nil {
		return nil, err
	}
	return &Registry{Client: c, codecs: map[cacheKey]codec{}}, nil
}

// NewWithClient returns a Registry for an HTTP client that ignores the host in URLs, such as the in-process client
// of the built-in registry.
func NewWithClient(client *http.Client) *Registry {
	r, _ := NewAt("http://localhost", client) // The address is valid.
	return r
}

// SchemaError says that a value could not be read because its schema is missing, not because of the value.
type SchemaError struct {
	ID  SchemaID
	Err error
}

func (e *SchemaError) Error() string { return fmt.Sprintf("schema %v: %v", e.ID, e.Err) }

func (e *SchemaError) Unwrap() error { return e.Err }

// Decode returns a framed value of the default context as JSON. Prefer [Registry.DecodePayload] for a record.
func (r *Registry) Decode(ctx context.Context, value []byte) ([]byte, error) {
	return r.DecodePayload(ctx, Payload{Data: value})
}

// DecodePayload returns a key or a value as JSON.
func (r *Registry) DecodePayload(ctx context.Context, p Payload) ([]byte, error) {
	id, data, ok := p.Split()
	if !ok {
		return nil, errNoSchema
	}
	c, err := r.codec(ctx, cacheKey{id, p.Subject()})
	if err != nil {
		return nil, &SchemaError{id, err}
	}
	text, err := c.toJSON(data)
	if err != nil {
		err = fmt.Errorf("it does not fit schema %v: %w", id, err)
	}
	return text, err
}

// Encoder returns a function that encodes JSON as framed values with the latest schema of a subject. If that is
// TOPIC-key, the keys get the bytes that the cluster's REST proxy gives them.
func (r *Registry) Encoder(ctx context.Context, subject string) (encode func(text []byte) ([]byte, error), err error) {
	s := &Schema{Subject: subject}
	if err = r.Do(ctx, http.MethodGet, Path("subjects", subject, "versions", "latest"), nil, s); err == nil {
		encode, err = r.encoder(ctx, s, strings.HasSuffix(subject, "-key"))
	}
	if err != nil {
		return nil, fmt.Errorf("subject %s: %w", subject, err)
	}
	return encode, nil
}

// EncoderByID is like [Registry.Encoder] for the schema that has an ID in the default context.
func (r *Registry) EncoderByID(ctx context.Context, id uint32) (encode func(text []byte) ([]byte, error), err error) {
	s, err := r.Fetch(ctx, SchemaID{Number: id}, "")
	if err == nil {
		encode, err = r.encoder(ctx, s, false)
	}
	if err != nil {
		return nil, &SchemaError{SchemaID{Number: id}, err}
	}
	return encode, nil
}

func (r *Registry) encoder(ctx context.Context, s *Schema, likeProxy bool) (func(text []byte) ([]byte, error), error) {
	if err := s.CheckNoEncryption(); err != nil {
		return nil, err
	}
	c, err := r.compile(ctx, s)
	if err != nil {
		return nil, err
	}
	if j, ok := c.(jsonSchema); ok && likeProxy {
		if j.jacksonEscapes, err = r.proxyRespellsStrings(ctx); err != nil {
			return nil, err
		}
		c = j
	}
	begin := registryclient.Prefix(s.ID)
	return func(text []byte) ([]byte, error) {
		data, err := c.fromJSON(text)
		if err != nil {
			return nil, fmt.Errorf("it does not fit schema %d: %w", s.ID, err)
		}
		return append(begin, data...), nil
	}, nil
}

func (r *Registry) codec(ctx context.Context, key cacheKey) (codec, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c, ok := r.codecs[key]; ok {
		if c == nil {
			return nil, registryclient.ErrUnknown
		}
		return c, nil
	}
	var c codec
	s, err := r.Fetch(ctx, key.id, key.subject)
	switch {
	case err != nil:
	case s.Type == "JSON": // Decoding needs no schema.
		c = jsonSchema{}
	default:
		c, err = r.compile(ctx, s)
	}
	if err == nil || s == nil && errors.Is(err, registryclient.ErrUnknown) {
		if len(r.codecs) >= maxCached {
			clear(r.codecs)
		}
		r.codecs[key] = c
	}
	return c, err
}

func (r *Registry) compile(ctx context.Context, s *Schema) (codec, error) {
	source, err := r.Resolve(ctx, s)
	if err != nil {
		return nil, err
	}
	compiled, err := (*Source)(source).compile()
	switch c := compiled.(type) {
	case avroCodec:
		c.dropsUnknown = r.ConfluentJSON
		return c, err
	case protobuf:
		c.confluentJSON, c.warn, c.warned = r.ConfluentJSON, r.Warn, new(atomic.Bool)
		return c, err
	case jsonSchema:
		c.fillsDefaults, c.jacksonEscapes = r.FillJSONDefaults, r.ConfluentJSON
		return c, err
	}
	return compiled, err
}
