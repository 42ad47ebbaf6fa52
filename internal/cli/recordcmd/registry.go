package recordcmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/lib/usage"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

// errNoRegistry is returned when a schema is needed and no registry is configured.
var errNoRegistry = usage.Errorf("--encoding schema requires --registry URL, or a registry in the clusters file")

// valueReader returns a record's value in readable form, and whether that is JSON.
type valueReader func(cluster.Record) (text []byte, isJSON bool, err error)

func addRegistryFlag(cmd *cobra.Command, f *connect.Flags) {
	cmd.Flags().StringVar(&f.Settings.Registry, "registry", "", "`URL` of a Confluent-compatible schema registry")
}

// openRegistry returns the registry that the flags or the file of clusters name.
func openRegistry(f *connect.Flags) (*serde.Registry, error) {
	if f.Registry == "" {
		return nil, errNoRegistry
	}
	r, err := serde.New(f.Registry, f.Timeout)
	if err != nil {
		err = usage.Errorf("the address of the schema registry: %w", err)
	}
	return r, err
}

// newValueReader reads values by their schemas where they name one, and others as the encoding says.
func newValueReader(ctx context.Context, f *connect.Flags, e encoding) (valueReader, error) {
	if e != schemaEncoding && (f.Registry == "" || e != noEncoding && e != autoEncoding) {
		return e.decodeRecord, nil
	}
	registry, err := openRegistry(f)
	if err != nil {
		return nil, err
	}
	return func(r cluster.Record) ([]byte, bool, error) {
		if r.Value == nil || e != schemaEncoding && !serde.Framed(r.Value) {
			return e.decodeRecord(r)
		}
		text, err := registry.Decode(ctx, r.Value)
		if errors.Is(err, serde.ErrUnknown) && (e == autoEncoding || e == noEncoding && f.Settings.Registry == "") { // The user did not say that all values have a schema.
			return e.decodeRecord(r)
		}
		if err != nil {
			err = fmt.Errorf("%s-%d at %d: %w", r.Topic, r.Partition, r.Offset, err)
		}
		return text, true, err
	}, nil
}

// newValueWriter returns a function that encodes user input as a value for the topic.
func newValueWriter(ctx context.Context, f *connect.Flags, topic string, e encoding) (func(text []byte) ([]byte, error), error) {
	if e == noEncoding && f.Settings.Registry != "" { // On this command line, not in a file.
		e = schemaEncoding
	}
	if e != schemaEncoding && f.Settings.Registry != "" {
		return nil, usage.Errorf("--registry excludes --encoding %s: it writes values by their schema", e)
	}
	switch e {
	case autoEncoding:
		return nil, usage.Errorf("--encoding auto is for reading: want %s", strings.Join(encodings, ", "))
	case schemaEncoding:
		registry, err := openRegistry(f)
		if err != nil {
			return nil, err
		}
		return registry.Encoder(ctx, topic+"-value")
	}
	return func(text []byte) ([]byte, error) {
		value, err := e.encode(text)
		if err != nil {
			err = fmt.Errorf("the value is not valid for --encoding %s: %w", e, err)
		}
		return value, err
	}, nil
}
