// Package serde converts between JSON and values whose schema is in a schema registry. It supports Avro, Protobuf
// and JSON Schema in Confluent's wire format.
package serde

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxReferences limits the number of schemas that one schema may reference.
	maxReferences = 1000
	// maxCached bounds the cache. Without a bound, values that merely look like they start with a schema ID would make
	// it grow forever.
	maxCached = 10_000
)

// Registry is a client of a schema registry that speaks Confluent's REST interface. It is safe for concurrent use.
type Registry struct {
	// ConfluentJSON converts as Confluent's REST Proxy does: Protobuf fields get their JSON names and proto2 defaults,
	// fields that an Avro schema lacks are dropped, and JSON strings get Jackson's escapes. It must be set before the
	// first use.
	ConfluentJSON bool
	// FillJSONDefaults makes encoders add the missing properties for which a JSON Schema has a default.
	FillJSONDefaults bool
	// Warn, if set, is told of the first record of each schema that may have been read as the wrong Protobuf message.
	Warn func(warning string)

	bases     []*url.URL
	preferred atomic.Int32 // An index into bases.
	http      *http.Client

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
	bases, err := parseAddresses(address)
	if err != nil {
		return nil, err
	}
	r := NewWithClient(client)
	r.bases = bases
	return r, nil
}

// NewWithClient returns a Registry for an HTTP client that ignores the host in URLs, such as the in-process client
// of the built-in registry.
func NewWithClient(client *http.Client) *Registry {
	return &Registry{bases: []*url.URL{{Scheme: "http", Host: "localhost", Path: "/"}}, http: client, codecs: map[cacheKey]codec{}}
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
	s, err := r.fetch(ctx, cacheKey{id: SchemaID{Number: id}})
	if err == nil {
		encode, err = r.encoder(ctx, s, false)
	}
	if err != nil {
		return nil, &SchemaError{SchemaID{Number: id}, err}
	}
	return encode, nil
}

func (r *Registry) encoder(ctx context.Context, s *Schema, likeProxy bool) (func(text []byte) ([]byte, error), error) {
	if err := s.checkNoEncryption(); err != nil {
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
	begin := binary.BigEndian.AppendUint32([]byte{0}, s.ID)
	return func(text []byte) ([]byte, error) {
		data, err := c.fromJSON(text)
		if err != nil {
			return nil, fmt.Errorf("it does not fit schema %d: %w", s.ID, err)
		}
		return append(begin[:frame:frame], data...), nil
	}, nil
}

func (r *Registry) codec(ctx context.Context, key cacheKey) (codec, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c, ok := r.codecs[key]; ok {
		if c == nil {
			return nil, ErrUnknown
		}
		return c, nil
	}
	var c codec
	s, err := r.fetch(ctx, key)
	switch {
	case err != nil:
	case s.Type == "JSON": // Decoding needs no schema.
		c = jsonSchema{}
	default:
		c, err = r.compile(ctx, s)
	}
	if err == nil || s == nil && errors.Is(err, ErrUnknown) {
		if len(r.codecs) >= maxCached {
			clear(r.codecs)
		}
		r.codecs[key] = c
	}
	return c, err
}

func (r *Registry) fetch(ctx context.Context, key cacheKey) (*Schema, error) {
	s, path := &Schema{ID: key.id.Number}, Path("schemas", "ids", key.id.String())
	if key.id.GUID != "" {
		path, key.subject = Path("schemas", "guids", key.id.GUID), ""
	}
	if key.subject != "" {
		hint := "?subject=" + url.QueryEscape(key.subject)
		err := r.Do(ctx, http.MethodGet, path+hint, nil, s)
		if err == nil {
			// References are relative to the schema's context. Older registries reveal the context only in the list of subjects.
			var subjects []string
			if s.Subject == "" && len(s.References) > 0 && r.Do(ctx, http.MethodGet, path+"/subjects"+hint, nil, &subjects) == nil && len(subjects) > 0 {
				s.Subject = subjects[0]
			}
			return s, nil
		}
		// With another subject name strategy, the schema is not registered under that subject.
		if failure, ok := errors.AsType[*ResponseError](err); !ok || failure.Status != http.StatusNotFound && failure.Status != http.StatusForbidden {
			return nil, err
		}
	}
	if err := r.Do(ctx, http.MethodGet, path, nil, s); err != nil {
		return nil, err
	}
	return s, nil
}

func (r *Registry) compile(ctx context.Context, s *Schema) (codec, error) {
	source := &Source{Type: s.Type, Text: s.Text, ByName: map[string]string{}}
	if err := r.collect(ctx, s, source); err != nil {
		return nil, err
	}
	compiled, err := source.compile()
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

// collect fetches the schemas that s references, directly or not.
func (r *Registry) collect(ctx context.Context, s *Schema, into *Source) error {
	for _, ref := range s.References {
		if _, ok := into.ByName[ref.Name]; ok {
			continue
		}
		if len(into.ByName) == maxReferences {
			return fmt.Errorf("it needs more than %d others", maxReferences)
		}
		other := &Schema{Subject: s.SubjectOf(ref)}
		// Records may still use a schema after it or its references have been soft-deleted.
		if err := r.Do(ctx, http.MethodGet, Path("subjects", other.Subject, "versions", fmt.Sprint(ref.Version))+"?deleted=true", nil, other); err != nil {
			return fmt.Errorf("%s, to which it refers: %w", ref.Name, err)
		}
		into.ByName[ref.Name] = other.Text
		if err := r.collect(ctx, other, into); err != nil {
			return err
		}
		into.Ordered = append(into.Ordered, other.Text)
	}
	return nil
}
