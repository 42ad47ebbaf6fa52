package recordcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/usage"
	"github.com/barnabas-log/barnabas/internal/schema/registryclient"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/record"
)

// errNoRegistry is returned when a schema is needed and there is no registry.
var errNoRegistry = usage.Errorf("--encoding schema requires --registry URL, a registry in the clusters file, or a broker with http.api.enable=true")

// valueReader returns a record's value in readable form, and whether that is JSON.
type valueReader func(cluster.Record) (text []byte, isJSON bool, err error)

// encoder converts user input to a key or a value.
type encoder func(text []byte) ([]byte, error)

// schemas reads and writes records by their schemas, for one command.
type schemas struct {
	ctx   context.Context
	flags *connect.Flags
	// open returns the registry, or nil if there is none. Only its first call asks the broker.
	open func() (*serde.Registry, error)
	// readable decodes for people, with decimals and dates spelled out. The result cannot always be encoded again.
	readable bool
}

func newSchemas(ctx context.Context, f *connect.Flags, m *cluster.Map, notes io.Writer) *schemas {
	return &schemas{ctx: ctx, flags: f, open: sync.OnceValues(func() (*serde.Registry, error) {
		if f.Registry == connect.NoRegistry {
			return nil, nil
		}
		r, err := f.OpenRegistry(ctx, m)
		if errors.Is(err, connect.ErrNoRegistry) {
			return nil, nil
		}
		if r != nil {
			r.Warn = func(warning string) { fmt.Fprintln(notes, "barnabas: warning:", warning) }
		}
		return r, err
	})}
}

// isNamedByFlag reports whether the command line, and not a file, names a registry.
func (s *schemas) isNamedByFlag() bool {
	return s.flags.Settings.Registry != "" && s.flags.Registry != connect.NoRegistry
}

// decode returns a key or a value as JSON, or nil if it has no schema. Unless strict is set, it also returns nil for
// data that only appears to start with a schema ID, such as a number.
func (s *schemas) decode(r cluster.Record, isKey, strict bool) ([]byte, error) {
	p := serde.Payload{Topic: r.Topic, IsKey: isKey, Data: r.Value, Headers: r.Headers}
	if isKey {
		p.Data = r.Key
	}
	if !p.HasSchema() {
		return nil, nil
	}
	registry, err := s.open()
	if registry == nil {
		return nil, err
	}
	var text []byte
	if s.readable {
		text, _, err = registry.Display(s.ctx, p)
	} else {
		text, err = registry.DecodePayload(s.ctx, p)
	}
	_, lacksSchema := errors.AsType[*serde.SchemaError](err)
	isBuiltIn := s.flags.Registry == ""
	switch {
	case err == nil:
		return text, nil
	case strict:
	case errors.Is(err, registryclient.ErrUnknown), isBuiltIn && isNotForCaller(err), !lacksSchema && (isBuiltIn || isKey):
		return nil, nil
	}
	return nil, fmt.Errorf("%s-%d at %d: %w", r.Topic, r.Partition, r.Offset, err)
}

// isNotForCaller reports whether err means that the registry has nothing that this client could use. It is false if
// the registry is merely unavailable.
func isNotForCaller(err error) bool {
	const unsuitableTopic = 50001
	failure, ok := errors.AsType[*serde.ResponseError](err)
	return ok && (failure.Status == http.StatusNotFound || failure.Status == http.StatusForbidden || failure.Code == unsuitableTopic)
}

// newValueReader returns a reader that decodes a value with its schema if it has a schema ID, and otherwise with e.
func (s *schemas) newValueReader(e encoding) (valueReader, error) {
	if !e.allowsSchemas() {
		return e.decodeRecord, nil
	}
	if e == schemaEncoding || s.flags.Registry != "" {
		if registry, err := s.open(); err != nil {
			return nil, err
		} else if registry == nil && e == schemaEncoding {
			return nil, errNoRegistry
		}
	}
	strict := e == schemaEncoding || e == noEncoding && s.isNamedByFlag() // The user said that the values have a schema.
	return func(r cluster.Record) ([]byte, bool, error) {
		switch text, err := s.decode(r, false, strict); {
		case text != nil || err != nil:
			return text, true, err
		case e == schemaEncoding && r.Value != nil:
			return nil, true, fmt.Errorf("%s-%d at %d: it names no schema", r.Topic, r.Partition, r.Offset)
		}
		return e.decodeRecord(r)
	}, nil
}

func (e encoding) allowsSchemas() bool {
	return e == noEncoding || e == autoEncoding || e == schemaEncoding
}

// withKeys returns a printer that shows keys with a schema as JSON.
func (s *schemas) withKeys(print func(cluster.Record) error) func(cluster.Record) error {
	return func(r cluster.Record) error {
		key, err := s.decode(r, true, false)
		if err != nil {
			return err
		}
		if key != nil {
			r.Key = key
		}
		return print(r)
	}
}

// checkWritable rejects the combinations of flags that produce does not support.
func (s *schemas) checkWritable(e encoding) error {
	switch {
	case e != noEncoding && e != schemaEncoding && s.isNamedByFlag():
		return usage.Errorf("--registry excludes --encoding %s: it writes values by their schema", e)
	case e == autoEncoding:
		return usage.Errorf("--encoding auto is for reading: want %s", strings.Join(encodings, ", "))
	}
	return nil
}

// warnIfOutOfReach warns if the cluster stores schemas that produce would have used, had the broker offered its registry. Lines
// without a schema ID would break the consumers of a topic that has a subject.
func (s *schemas) warnIfOutOfReach(w io.Writer, m *cluster.Map, e encoding) {
	if e != noEncoding || s.flags.Registry != "" {
		return
	}
	if registry, _ := s.open(); registry != nil {
		return
	}
	ctx, cancel := s.flags.WithTimeout(s.ctx)
	defer cancel()
	// A request that names the topic would put a denial into the audit log for most users.
	all, err := m.Metadata(ctx, nil, false)
	if err != nil {
		return
	}
	for _, t := range all.Topics {
		if t.Name != nil && *t.Name == metadata.SchemasTopic {
			fmt.Fprintln(w, "barnabas: warning: cannot reach this cluster's schema registry, so lines are written without a schema; "+
				"use --registry URL, or --registry none if the topic has no subject")
		}
	}
}

type recordEncoder struct{ key, value encoder }

// after returns a function that parses a line and encodes the record.
func (e recordEncoder) after(parse func(line []byte) (record.Record, error)) func(line []byte) (record.Record, error) {
	return func(line []byte) (record.Record, error) {
		r, err := parse(line)
		if err == nil && r.Key != nil {
			r.Key, err = e.key(r.Key)
		}
		if err == nil && r.Value != nil {
			r.Value, err = e.value(r.Value)
		}
		return r, err
	}
}

// newEncoder returns the encoder for the records of a topic. It uses the built-in registry if that has a subject for
// the topic. It uses a registry from a configuration file only with --encoding schema.
func (s *schemas) newEncoder(topic string, e encoding) (out recordEncoder, err error) {
	out.key, out.value = noEncoding.encode, func(text []byte) ([]byte, error) {
		data, err := e.encode(text)
		if err != nil {
			err = fmt.Errorf("the value is not valid for --encoding %s: %w", e, err)
		}
		return data, err
	}
	required := e == schemaEncoding || s.isNamedByFlag()
	if !required && (e != noEncoding || s.flags.Registry != "") {
		return out, nil
	}
	registry, err := s.open()
	switch {
	case registry == nil && err == nil && required:
		return out, errNoRegistry
	case registry == nil:
		return out, err
	}
	switch encode, err := registry.Encoder(s.ctx, topic+"-value"); {
	case err == nil:
		out.value = encode
	case required:
		return out, err
	case !isNotForCaller(err):
		return out, fmt.Errorf("%w; with --registry none, lines are written as they are", err)
	}
	if encode, err := registry.Encoder(s.ctx, topic+"-key"); err == nil {
		out.key = keyEncoder(encode)
	} else if !isNotForCaller(err) {
		return out, err
	}
	return out, nil
}

// keyEncoder wraps encode to also accept a string without quotes, as in -k Olga.
func keyEncoder(encode encoder) encoder {
	return func(text []byte) ([]byte, error) {
		data, err := encode(text)
		if err != nil {
			quoted, _ := json.Marshal(string(text)) // A string can always be encoded.
			if data, stringErr := encode(quoted); stringErr == nil {
				return data, nil
			}
			return nil, fmt.Errorf("the key: %w", err)
		}
		return data, nil
	}
}
