package recordcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/ops/records/transfer"
	"github.com/barnabas-log/barnabas/internal/schema/registryclient"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

// errNoRegistry is returned when a schema is needed and there is no registry.
var errNoRegistry = misuse.Errorf("--encoding schema requires --registry URL, a registry in the clusters file, or a broker with http.api.enable=true")

// maxPartNotes keeps a topic whose Anys name ever other types from filling the terminal.
const maxPartNotes = 10

// encoder converts user input to a key or a value.
type encoder func(text []byte) ([]byte, error)

// view carries out a command's plans with [recordview.View].
type view struct {
	recordview.View
	plans plans
	given *viewFlags
	ctx   context.Context
	flags *connect.Flags
	// notes gets each of the texts in noted once.
	notes  io.Writer
	noted  map[string]bool
	noting sync.Mutex // Filters decode on several goroutines.
}

// newView resolves the flags with one of the methods of [choices].
func newView(ctx context.Context, f *connect.Flags, given *viewFlags, resolve func(choices) (plans, error), m *cluster.Map, notes io.Writer) (*view, error) {
	c, err := given.load(f)
	if err != nil {
		return nil, err
	}
	p, err := resolve(c)
	if err != nil {
		return nil, err
	}
	v := &view{plans: p, given: given, ctx: ctx, flags: f, notes: notes, noted: map[string]bool{}}
	v.Registry, v.Judge.Topics = registryOf(ctx, f, m, notes), transfer.Topics(m)
	v.Keys, v.Values, v.Input = p.keys, p.values, serde.Form(given.readable)
	return v, nil
}

// registryOf returns a function that returns the registry, or nil if there is none. Only its first call asks the broker.
func registryOf(ctx context.Context, f *connect.Flags, m *cluster.Map, notes io.Writer) func() (*serde.Registry, error) {
	return sync.OnceValues(func() (*serde.Registry, error) {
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
	})
}

// prepareToRead fails early if the flags need a registry that is not there.
func (s *view) prepareToRead() error {
	if !s.plans.checksRegistry {
		return nil
	}
	registry, err := s.Registry()
	if registry == nil && s.plans.needsRegistry() {
		return cmp.Or(err, errNoRegistry)
	}
	return err
}

// show decodes a key or a value. It returns an error only for a failure that the plan does not tolerate.
func (s *view) show(r *cluster.Record, side recordview.Side, form serde.Form) (recordview.Shown, error) {
	shown, plan := s.Show(s.ctx, r, side, form), s.Plan(side)
	s.noteParts(r, shown)
	switch {
	case shown.Err == nil, plan.Tolerates(shown):
		return shown, nil
	case plan.Source == recordview.FromEncoding:
		return shown, fmt.Errorf("%s-%d at %d is not %s %s: %w; auto looks at each value",
			r.Topic, r.Partition, r.Offset, side.EncodingFlag(), plan.Encoding, shown.Err)
	}
	return shown, fmt.Errorf("%s-%d at %d: %w", r.Topic, r.Partition, r.Offset, shown.Err)
}

// noteParts names the first record with each kind of part that is not shown in its usual form.
func (s *view) noteParts(r *cluster.Record, shown recordview.Shown) {
	if len(shown.Notes) == 0 {
		return
	}
	s.noting.Lock()
	defer s.noting.Unlock()
	for _, note := range shown.Notes {
		if !s.noted[note] && len(s.noted) < maxPartNotes {
			s.noted[note] = true
			fmt.Fprintf(s.notes, "barnabas: %s-%d at %d: %s\n", r.Topic, r.Partition, r.Offset, phrase.Printable(note))
		}
	}
}

// warnIfOutOfReach warns if the cluster stores schemas that produce would have used, had the broker offered its registry. Lines
// without a schema ID would break the consumers of a topic that has a subject.
func (s *view) warnIfOutOfReach(w io.Writer, m *cluster.Map) {
	if !s.plans.expectsBuiltIn {
		return
	}
	if registry, _ := s.Registry(); registry != nil {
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

// encode encodes the key and the value of a record.
func (e recordEncoder) encode(r *cluster.Record) (err error) {
	if r.Key != nil {
		r.Key, err = e.key(r.Key)
	}
	if err == nil && r.Value != nil {
		r.Value, err = e.value(r.Value)
	}
	return err
}

// newEncoder returns the encoder for the keys or the values of plain lines.
func (s *view) newEncoder(topic string, side recordview.Side) (encoder, error) {
	plan := s.Plan(side)
	if !plan.UsesSchemas() {
		return s.encoderFor(plan.Encoding, side), nil
	}
	encode, err := s.Encoder(s.ctx, topic, side)
	lacksRegistry := err == recordview.ErrNoRegistry
	switch {
	case err == nil && side == recordview.Key:
		return keyEncoder(encode), nil
	case err == nil:
		return encode, nil
	case plan.NeedsSchema && lacksRegistry:
		return nil, errNoRegistry
	case plan.NeedsSchema:
		return nil, err
	case registryclient.IsAbsent(err) && side == recordview.Value:
		return func(text []byte) ([]byte, error) {
			data, err := s.storedText(text, side)
			return data, cmp.Or(err, s.CheckPlainValue(s.ctx, topic, text))
		}, nil
	case lacksRegistry, registryclient.IsAbsent(err):
		return s.encoderFor(recordview.Text, side), nil
	}
	return nil, fmt.Errorf("%w; with --registry none, lines are written as they are", err)
}

func (s *view) encoderFor(e recordview.Encoding, side recordview.Side) encoder {
	return func(text []byte) ([]byte, error) {
		data, err := e.Encode(text, nil)
		if err != nil {
			return nil, fmt.Errorf("the %s is not valid for %s %s: %w", side, side.EncodingFlag(), e, err)
		}
		if e == recordview.Text || e == recordview.JSON {
			return s.storedText(data, side)
		}
		return data, nil
	}
}

// storedText rejects an envelope that Connect would misread, unless the user has said how to write it.
func (s *view) storedText(text []byte, side recordview.Side) ([]byte, error) {
	chosen := s.given.values.encoding
	if side == recordview.Key {
		chosen = s.given.keys.encoding
	}
	if chosen == recordview.None && !s.given.readable && s.IsReadableEnvelope(text) {
		return nil, fmt.Errorf("the %s is an envelope as consume --readable prints it, which Kafka Connect would misread: "+
			"add --readable to write it in the types of its schema, or %s text to keep it as it is", side, side.EncodingFlag())
	}
	return s.StoredText(text)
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
