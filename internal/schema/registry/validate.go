package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// ValidateBatch checks the keys and values of a produced batch against the registry. It returns a [*record.Error] for the
// first invalid record, and a retriable [wire.ErrorCode] if it cannot find out whether a schema exists.
func (r *Registry) ValidateBatch(ctx context.Context, topic string, rules config.SchemaValidation, batch record.Batch) error {
	parts := []struct {
		name, level string
		known       map[serde.SchemaID]*Version
	}{{"key", rules.Key, map[serde.SchemaID]*Version{}}, {"value", rules.Value, map[serde.SchemaID]*Version{}}}
	var index int32
	for rec, err := range batch.Records(0) {
		if err != nil {
			return err
		}
		for i, data := range [][]byte{rec.Key, rec.Value} {
			part := parts[i]
			if part.level == "" || data == nil { // A tombstone has no schema.
				continue
			}
			err := r.validatePayload(ctx, serde.Payload{Topic: topic, IsKey: i == 0, Data: data, Headers: rec.Headers}, part.level, rules.AnySubject, part.known)
			if _, isUnavailable := errors.AsType[*Error](err); isUnavailable {
				return fmt.Errorf("%w: %w", wire.RequestTimedOut, err)
			} else if err != nil {
				text := fmt.Sprintf("The %s fails %s.schema.validation of the topic %s: %.500s", part.name, part.name, topic, err)
				return &record.Error{Kind: record.InvalidRecord, Message: text, Shown: true, Records: []record.RecordError{{Index: index, Message: text}}}
			}
		}
		index++
	}
	return nil
}

// validatePayload checks one key or value. known caches the schemas that the batch has used.
func (r *Registry) validatePayload(ctx context.Context, p serde.Payload, level string, anySubject bool, known map[serde.SchemaID]*Version) error {
	id, data, ok := p.Split()
	if !ok {
		return errors.New("it has no schema ID")
	}
	v := known[id]
	if v == nil {
		var err error
		v, err = QueryImmutable(ctx, r, func(s *State) (*Version, error) {
			v, err := s.findForTopic(id, p.Subject(), anySubject)
			if err == nil && level == config.ValidatePayload {
				err = r.compileValidator(ctx, s, v)
			}
			return v, err
		})
		if err != nil {
			return err
		}
		known[id] = v
	}
	if level == config.ValidatePayload {
		if err := (*v.derived.validator.Load())(data); err != nil {
			return fmt.Errorf("it does not match schema %v: %w", id, err)
		}
	}
	return nil
}

// findForTopic returns the schema that a consumer of the topic would get for an ID. Soft-deleted versions count, because
// consumers can still read their records.
func (s *State) findForTopic(id serde.SchemaID, subject string, anySubject bool) (*Version, error) {
	subject = s.ResolveAlias(subject)
	var versions []*Version
	if id.GUID != "" {
		versions = s.VersionsWithGUID(id.GUID)
	} else {
		versions = s.ResolveID(int32(id.Number), subject)
	}
	i := slices.IndexFunc(versions, func(v *Version) bool { return anySubject || v.Subject == Qualify(ContextOf(v.Subject), subject) })
	switch {
	case i >= 0:
		return versions[i], nil
	case anySubject:
		return nil, fmt.Errorf("schema %v is not registered", id)
	}
	return nil, fmt.Errorf("schema %v is not registered under the subject %s", id, subject)
}

func (r *Registry) compileValidator(ctx context.Context, s *State, v *Version) error {
	if v.derived.validator.Load() != nil {
		return nil
	}
	if err := r.compiling.take(ctx); err != nil {
		return unavailable(err)
	}
	defer r.compiling.release()
	if v.derived.validator.Load() != nil {
		return nil
	}
	source, err := s.sourceOf(ContextOf(v.Subject), &v.Content)
	if err != nil {
		return err
	}
	validate, err := source.Validator()
	if err != nil {
		return fmt.Errorf("schema %d cannot be compiled: %w", v.ID, err)
	}
	v.derived.validator.Store(&validate)
	return nil
}
