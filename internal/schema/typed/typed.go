// Package typed implements what all codecs of typed records share: subjects, registration, schema IDs and caches. It knows
// no schema format.
package typed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/schema/registryclient"
	"github.com/barnabas-log/barnabas/schema"
)

// requestTimeout is the default of request.timeout.ms in Kafka's clients.
const requestTimeout = 30 * time.Second

// Registry is a registry's client with the options of one codec.
type Registry struct {
	client *registryclient.Client
	opts   schema.Options
	// asking is held during a lookup, so that hundreds of workers do not repeat it. Unlike a mutex, it lets a context end the wait.
	asking chan struct{}
}

// NewRegistry sends no request.
func NewRegistry(o schema.Options) (*Registry, error) {
	c, err := registryclient.New(o.URL, cmp.Or(o.HTTP, &http.Client{Timeout: requestTimeout}))
	if err != nil {
		return nil, fmt.Errorf("schema: URL: %w", err)
	}
	return &Registry{c, o, make(chan struct{}, 1)}, nil
}

// Resolve fetches the references of a schema that the application has given as text.
func (r *Registry) Resolve(ctx context.Context, s *registryclient.Schema, references []schema.Reference) (*registryclient.Source, error) {
	for _, reference := range references {
		s.References = append(s.References, registryclient.Reference(reference))
	}
	source, err := r.client.Resolve(ctx, s)
	if err != nil {
		return nil, fmt.Errorf("schema: %w", err)
	}
	return source, nil
}

// Register returns a subject's version with the schema, and adds it if necessary. It looks first, because an application
// may only be allowed to read the subject.
func (r *Registry) Register(ctx context.Context, subject string, s *registryclient.Schema) (*registryclient.Schema, error) {
	found, path := new(registryclient.Schema), registryclient.Path("subjects", subject)
	err := r.client.Do(ctx, http.MethodPost, path, s, found)
	if failure, ok := errors.AsType[*registryclient.ResponseError](err); ok && failure.Status == http.StatusNotFound && !r.opts.MustExist {
		// The response of an older registry has neither the version nor the rules that the subject has added.
		if err = r.client.Do(ctx, http.MethodPost, path+"/versions", s, found); err == nil && found.Version == 0 {
			err = r.client.Do(ctx, http.MethodPost, path, s, found)
		}
	}
	if err = cmp.Or(err, found.CheckNoEncryption()); err != nil {
		return nil, fmt.Errorf("schema: subject %s: %w", subject, err)
	}
	return found, nil
}

func (r *Registry) subject(topic string) string {
	if r.opts.Subject != nil {
		return r.opts.Subject(topic)
	}
	return registryclient.Payload{Topic: topic, IsKey: r.opts.Key}.Subject()
}

// Format converts values of type T.
type Format[T any] interface {
	// Schema returns the schema to register, after it has registered what that refers to.
	Schema(ctx context.Context) (*registryclient.Schema, error)
	// Append appends what follows the schema ID, or fails if the value does not fit the schema.
	Append(dst []byte, value T) ([]byte, error)
	// Reader returns a decoder for what follows the ID of a writer's schema, or fails if T cannot represent its values.
	Reader(writer *registryclient.Source) (func(data []byte) (T, error), error)
}

// codec caches only what the registry has confirmed, so the registry's size bounds the caches.
type codec[T any] struct {
	*Registry
	format     Format[T]
	schemaType string
	prefixes   sync.Map // By topic.
	readers    sync.Map // By readerKey.
}

// readerKey includes the topic, because each context of a registry has its own IDs.
type readerKey struct {
	topic string
	id    registryclient.SchemaID
}

// New returns a codec. schemaType is AVRO, PROTOBUF or JSON.
func New[T any](r *Registry, schemaType string, f Format[T]) schema.Codec[T] {
	return &codec[T]{Registry: r, format: f, schemaType: schemaType}
}

func (c *codec[T]) Encode(ctx context.Context, topic string, value T) ([]byte, error) {
	prefix, err := cached(ctx, c.asking, &c.prefixes, topic, func() ([]byte, error) {
		s, err := c.format.Schema(ctx)
		if err == nil {
			s, err = c.Register(ctx, c.subject(topic), s)
		}
		if err != nil {
			return nil, err
		}
		return registryclient.Prefix(s.ID), nil
	})
	if err != nil {
		return nil, err
	}
	data, err := c.format.Append(slices.Clone(prefix), value)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", schema.ErrInvalid, err)
	}
	return data, nil
}

func (c *codec[T]) Decode(ctx context.Context, r cluster.Record) (none T, _ error) {
	p := registryclient.Payload{IsKey: c.opts.Key, Data: r.Value, Headers: r.Headers}
	if p.IsKey {
		p.Data = r.Key
	}
	id, data, ok := p.Split()
	switch {
	case p.Data == nil:
		return none, schema.ErrNull
	case !ok:
		return none, fmt.Errorf("%w: it has no schema ID", schema.ErrInvalid)
	}
	key := readerKey{r.Topic, id}
	read, err := cached(ctx, c.asking, &c.readers, key, func() (func([]byte) (T, error), error) { return c.newReader(ctx, key) })
	if err != nil {
		return none, fmt.Errorf("schema: ID %v: %w", id, err)
	}
	value, err := read(data)
	if err != nil {
		return none, fmt.Errorf("%w: ID %v: %w", schema.ErrInvalid, id, err)
	}
	return value, nil
}

func (c *codec[T]) newReader(ctx context.Context, key readerKey) (read func([]byte) (T, error), err error) {
	s, err := c.client.Fetch(ctx, key.id, c.subject(key.topic))
	if err != nil {
		return nil, err
	}
	writer, err := c.client.Resolve(ctx, s)
	if err != nil {
		return nil, err
	}
	var mismatch error
	if got := cmp.Or(s.Type, "AVRO"); got != c.schemaType {
		mismatch = fmt.Errorf("its type is %s, not %s", got, c.schemaType)
	} else if read, mismatch = c.format.Reader(writer); mismatch == nil {
		return read, nil
	}
	return func([]byte) (none T, _ error) { return none, mismatch }, nil // A schema never changes, so this is cached too.
}

// cached returns a cache's entry, and loads a missing one while it holds lock.
func cached[V any](ctx context.Context, lock chan struct{}, cache *sync.Map, key any, load func() (V, error)) (none V, _ error) {
	if v, ok := cache.Load(key); ok {
		return v.(V), nil
	}
	select {
	case lock <- struct{}{}:
		defer func() { <-lock }()
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
	if v, ok := cache.Load(key); ok {
		return v.(V), nil
	}
	v, err := load()
	if err == nil {
		cache.Store(key, v)
	}
	return v, err
}
