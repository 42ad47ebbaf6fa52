// Package serde converts between JSON and values whose schema is in a schema registry. It supports Avro, Protobuf
// and JSON Schema in Confluent's wire format.
package serde

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"
)

const (
	// frame is the length of the header: a zero magic byte and the schema ID.
	frame = 5
	// maxAnswer limits the size of a registry response, in bytes.
	maxAnswer = 16 << 20
	// maxReferences limits the number of schemas that one schema may reference.
	maxReferences = 1000
	// codeNoSchema is the registry's error code for an unknown schema ID.
	codeNoSchema = 40403
)

// Registry is a schema registry that speaks Confluent's REST interface.
type Registry struct {
	base *url.URL
	http *http.Client

	mu   sync.Mutex
	byID map[uint32]codec // Schemas are immutable. A nil entry caches an unknown ID.
}

// codec converts the payload after the header to and from JSON.
type codec interface {
	toJSON(data []byte) ([]byte, error)
	fromJSON(text []byte) ([]byte, error)
}

// New returns a client for the registry at address, which may include a user and password. patience is the request
// timeout.
func New(address string, patience time.Duration) (*Registry, error) {
	base, err := url.Parse(strings.TrimRight(address, "/"))
	if err != nil || base.Host == "" || base.Scheme != "http" && base.Scheme != "https" {
		return nil, errors.New("want http://HOST:PORT or https://HOST, and %23, %25 and %2F for #, % and / in a password") // The error of url.Parse shows the password.
	}
	return &Registry{base: base, http: &http.Client{Timeout: patience}, byID: map[uint32]codec{}}, nil
}

// Framed reports whether a value starts with a schema registry header.
func Framed(value []byte) bool { return len(value) >= frame && value[0] == 0 }

// SchemaError says that a value could not be read because its schema is missing, not because of the value.
type SchemaError struct {
	ID  uint32
	Err error
}

func (e *SchemaError) Error() string { return fmt.Sprintf("schema %d: %v", e.ID, e.Err) }

func (e *SchemaError) Unwrap() error { return e.Err }

// ErrUnknown is wrapped by errors of [Registry.Decode] if the registry has no schema with that ID. The value may
// then be other data that starts with a zero byte, such as a number.
var ErrUnknown = errors.New("it has no such schema")

// Decode returns a framed value as JSON.
func (r *Registry) Decode(ctx context.Context, value []byte) ([]byte, error) {
	if !Framed(value) {
		return nil, errors.New("it names no schema")
	}
	id := binary.BigEndian.Uint32(value[1:])
	c, err := r.codec(ctx, id)
	if err != nil {
		return nil, &SchemaError{id, err}
	}
	text, err := c.toJSON(value[frame:])
	if err != nil {
		err = fmt.Errorf("it does not fit schema %d: %w", id, err)
	}
	return text, err
}

// Encoder returns a function that encodes JSON as framed values with the latest schema of a subject.
func (r *Registry) Encoder(ctx context.Context, subject string) (func(text []byte) ([]byte, error), error) {
	var s schema
	if err := r.get(ctx, &s, "subjects", subject, "versions", "latest"); err != nil {
		return nil, fmt.Errorf("subject %s: %w", subject, err)
	}
	c, err := r.compile(ctx, &s)
	if err != nil {
		return nil, fmt.Errorf("subject %s: %w", subject, err)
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

func (r *Registry) codec(ctx context.Context, id uint32) (codec, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c, ok := r.byID[id]; ok {
		if c == nil {
			return nil, ErrUnknown
		}
		return c, nil
	}
	var s schema
	if err := r.get(ctx, &s, "schemas", "ids", fmt.Sprint(id)); err != nil {
		if errors.Is(err, ErrUnknown) {
			r.byID[id] = nil
		}
		return nil, err
	}
	if s.Type == "JSON" { // Decoding needs no schema, and many use drafts that the validator does not support.
		r.byID[id] = jsonSchema{}
		return jsonSchema{}, nil
	}
	c, err := r.compile(ctx, &s)
	if err == nil {
		r.byID[id] = c
	}
	return c, err
}

// schema is a schema as the registry returns it.
type schema struct {
	ID         uint32 `json:"id"`
	Text       string `json:"schema"`
	Type       string `json:"schemaType"` // Empty means Avro.
	References []struct {
		Name    string `json:"name"`
		Subject string `json:"subject"`
		Version int    `json:"version"`
	} `json:"references"`
}

func (r *Registry) compile(ctx context.Context, s *schema) (codec, error) {
	others := map[string]string{}
	order, err := r.collect(ctx, s, others)
	if err != nil {
		return nil, err
	}
	switch s.Type {
	case "", "AVRO":
		texts := make([]string, len(order))
		for i, name := range order {
			texts[i] = others[name]
		}
		return newAvro(s.Text, texts)
	case "PROTOBUF":
		return newProtobuf(ctx, s.Text, others)
	case "JSON":
		return newJSONSchema(s.Text, others)
	}
	return nil, fmt.Errorf("unsupported schema type %s", s.Type)
}

// collect fetches the schemas that s references, keyed by reference name. It returns the names with dependencies
// first.
func (r *Registry) collect(ctx context.Context, s *schema, found map[string]string) (order []string, err error) {
	for _, ref := range s.References {
		if _, ok := found[ref.Name]; ok {
			continue
		}
		if len(found) == maxReferences {
			return nil, fmt.Errorf("the schema references more than %d other schemas", maxReferences)
		}
		var other schema
		if err := r.get(ctx, &other, "subjects", ref.Subject, "versions", fmt.Sprint(ref.Version)); err != nil {
			return nil, fmt.Errorf("%s, to which it refers: %w", ref.Name, err)
		}
		found[ref.Name] = other.Text
		needed, err := r.collect(ctx, &other, found)
		if err != nil {
			return nil, err
		}
		order = append(append(order, needed...), ref.Name)
	}
	return order, nil
}

func (r *Registry) get(ctx context.Context, into any, path ...string) error {
	for i := range path {
		path[i] = url.PathEscape(path[i])
	}
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, r.base.JoinPath(path...).String(), http.NoBody)
	if err != nil {
		return err
	}
	q.Header.Set("Accept", "application/vnd.schemaregistry.v1+json, application/json")
	a, err := r.http.Do(q)
	if err != nil {
		return err
	}
	defer a.Body.Close()
	body, err := io.ReadAll(io.LimitReader(a.Body, maxAnswer+1))
	switch {
	case err != nil:
		return err
	case len(body) > maxAnswer:
		return fmt.Errorf("the registry's response exceeds %d bytes", maxAnswer)
	case a.StatusCode != http.StatusOK:
		var why struct {
			Code    int `json:"error_code"`
			Message string
		}
		_ = json.Unmarshal(body, &why) // A proxy in front of the registry may respond in another format.
		if why.Code == codeNoSchema {
			return fmt.Errorf("the registry answers %s: %w", a.Status, ErrUnknown)
		}
		return errors.New(strings.TrimSuffix(fmt.Sprintf("the registry answers %s: %s", a.Status, why.Message), ": "))
	}
	if err := json.Unmarshal(body, into); err != nil {
		return fmt.Errorf("%s is not a schema registry: %w", r.base.Redacted(), err)
	}
	return nil
}
