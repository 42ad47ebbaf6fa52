package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

// errNoRegistry is returned when a schema is needed and no registry is configured.
var errNoRegistry = usage("--encoding schema requires --registry URL, or a registry in the clusters file")

// valueReader returns a record's value in readable form, and whether that is JSON.
type valueReader func(cluster.Record) (text []byte, isJSON bool, err error)

func (f *clientFlags) addRegistry(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.login.Registry, "registry", "", "`URL` of a Confluent-compatible schema registry")
}

// schemas returns the registry that the flags or the file of clusters name.
func (f *clientFlags) schemas() (*serde.Registry, error) {
	if f.registry == "" {
		return nil, errNoRegistry
	}
	r, err := serde.New(f.registry, f.timeout)
	if err != nil {
		err = usage("the address of the schema registry: %w", err)
	}
	return r, err
}

// valueReader reads values by their schemas where they name one, and others as the encoding says.
func (f *clientFlags) valueReader(ctx context.Context, e encoding) (valueReader, error) {
	if e != bySchema && (f.registry == "" || e != asIs && e != autoText) {
		return e.of, nil
	}
	registry, err := f.schemas()
	if err != nil {
		return nil, err
	}
	return func(r cluster.Record) ([]byte, bool, error) {
		if r.Value == nil || e != bySchema && !serde.Framed(r.Value) {
			return e.of(r)
		}
		text, err := registry.Decode(ctx, r.Value)
		if errors.Is(err, serde.ErrUnknown) && (e == autoText || e == asIs && f.login.Registry == "") { // The user did not say that all values have a schema.
			return e.of(r)
		}
		if err != nil {
			err = fmt.Errorf("%s-%d at %d: %w", r.Topic, r.Partition, r.Offset, err)
		}
		return text, true, err
	}, nil
}

// valueWriter returns a function that encodes user input as a value for the topic.
func (f *clientFlags) valueWriter(ctx context.Context, topic string, e encoding) (func(text []byte) ([]byte, error), error) {
	if e == asIs && f.login.Registry != "" { // On this command line, not in a file.
		e = bySchema
	}
	if e != bySchema && f.login.Registry != "" {
		return nil, usage("--registry excludes --encoding %s: it writes values by their schema", e)
	}
	switch e {
	case autoText:
		return nil, usage("--encoding auto is for reading: want %s", strings.Join(encodings, ", "))
	case bySchema:
		registry, err := f.schemas()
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
