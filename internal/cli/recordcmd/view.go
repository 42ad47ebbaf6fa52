package recordcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/ops/records/transfer"
	"github.com/barnabas-log/barnabas/internal/ops/records/writer"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

// maxPartNotes keeps a topic whose Anys name ever other types from filling the terminal.
const maxPartNotes = 10

// view carries out a command's plans with [recordview.View].
type view struct {
	recordview.View
	plans plans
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
	v := &view{plans: p, ctx: ctx, flags: f, notes: notes, noted: map[string]bool{}}
	v.Registry, v.Judge.Topics = registryOf(ctx, f, m, notes), transfer.Topics(m)
	v.Keys, v.Values, v.Input = p.keys, p.values, serde.Form(given.readable)
	return v, nil
}

// registryOf returns a function that returns the registry, or nil if there is none. Only its first call asks the broker.
func registryOf(ctx context.Context, f *connect.Flags, m *cluster.Map, notes io.Writer) func() (*serde.Registry, error) {
	return sync.OnceValues(func() (*serde.Registry, error) { return f.FindRegistry(ctx, m, notes) })
}

// prepareToRead fails early if the flags need a registry that is not there.
func (s *view) prepareToRead() error {
	if !s.plans.checksRegistry {
		return nil
	}
	registry, err := s.Registry()
	if registry == nil && s.plans.needsRegistry() {
		return cmp.Or(err, writer.ErrNoRegistry)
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
