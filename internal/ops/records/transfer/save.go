package transfer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordfile"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/ops/records/subjects"
	"github.com/barnabas-log/barnabas/internal/ops/records/writer"
	"github.com/barnabas-log/barnabas/internal/schema/registryclient"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

// settingsTimeout keeps a silent broker from holding up the records. A restore says if a file has no settings.
const settingsTimeout = 10 * time.Second

// Save writes the lines of saved records. It puts into the file all that a [Copy] would ask the source: its partition count, its
// overrides and its schemas. It is not safe for concurrent use, because the order of the lines decides which of them defines a schema.
type Save struct {
	cluster  *cluster.Map
	registry func() (*serde.Registry, error)
	// setsApart gives each definition a line of its own, which survives if records are removed from the file.
	setsApart bool
	note      func(string)

	// pending has the definitions that the next line needs.
	pending []*recordfile.Definition
	// partitions has the count of each topic. lastTopic and lastCount save the lookup for most records.
	partitions map[string]int32
	lastTopic  string
	lastCount  int32

	seen map[savedUse]bool
	// versions has the versions of each subject that the file has.
	versions map[string][]*serde.Schema
	// noted has the kinds of notes that the user has seen, by subject.
	noted map[[2]string]bool
}

type savedUse struct {
	topic string
	isKey bool
	id    serde.SchemaID
}

// NewSave returns a Save whose definitions are lines of their own if setsApart is set. registry returns nil if there is none.
func NewSave(m *cluster.Map, registry func() (*serde.Registry, error), setsApart bool, note func(string)) *Save {
	return &Save{
		cluster: m, registry: registry, setsApart: setsApart, note: note, partitions: map[string]int32{},
		seen: map[savedUse]bool{}, versions: map[string][]*serde.Schema{}, noted: map[[2]string]bool{},
	}
}

// Append appends the line of a record, with the definitions that [Save.Define] has collected for it.
func (s *Save) Append(ctx context.Context, dst []byte, l *recordfile.Line, r *cluster.Record) ([]byte, error) {
	if err := s.countPartitions(ctx, r); err != nil {
		return dst, err
	}
	l.SetPartitionCount(s.lastCount, r.Key)
	if s.setsApart {
		for _, d := range s.pending {
			dst = recordfile.AppendDefinition(dst, d)
		}
	} else {
		l.Definitions = s.pending
	}
	s.pending = nil
	return recordfile.Append(dst, l), nil
}

// countPartitions sets lastCount. It asks again if a record shows that partitions have been added.
func (s *Save) countPartitions(ctx context.Context, r *cluster.Record) error {
	if r.Topic != s.lastTopic {
		s.lastTopic, s.lastCount = r.Topic, s.partitions[r.Topic]
	}
	if r.Partition < s.lastCount {
		return nil
	}
	t, err := s.cluster.Topic(ctx, r.Topic)
	if err != nil {
		return fmt.Errorf("count the partitions of %s: %w", r.Topic, err)
	}
	s.lastCount = max(int32(len(t.Partitions)), r.Partition+1)
	s.partitions[r.Topic] = s.lastCount

	ctx, cancel := context.WithTimeout(ctx, settingsTimeout)
	defer cancel()
	saved := &recordfile.SavedTopic{Name: r.Topic, Partitions: s.lastCount, Settings: writer.Overrides(writer.SettingsOf(ctx, s.cluster, r.Topic))}
	if s.setsApart || len(saved.Settings) > 0 {
		s.pending = append(s.pending, &recordfile.Definition{Topic: saved})
	}
	return nil
}

// Define collects the definitions that the next line needs for one of its parts, which the registry was asked to decode. failure is why
// it has not, or nil.
func (s *Save) Define(ctx context.Context, p serde.Payload, part *recordview.Part, failure error) error {
	origin := part.Origin()
	if origin == nil {
		s.noteUnconfirmedID(p, failure)
		return nil
	}
	use := savedUse{p.Topic, p.IsKey, origin.SchemaID()}
	if s.seen[use] {
		return nil
	}
	s.seen[use] = true
	if origin.Fingerprint == recordview.UnknownFingerprint {
		s.noteOnce(p, "schema %v of %s does not compile, so its records cannot be restored from this file: save them with --registry none", use.id, p.Topic)
		return nil
	}

	registry, _ := s.registry() // It has returned the schema.
	err := s.defineUsed(ctx, subjects.Registry{Client: registry}, p, *origin)
	switch {
	case err != nil && s.setsApart:
		return fmt.Errorf("save schema %v: %w", use.id, err)
	case err != nil: // The user may only want to read the records.
		s.noteOnce(p, "schema %v of %s is not saved, so its records can be restored only to a registry that has it: %v", use.id, p.Topic, err)
	}
	return nil
}

// noteUnconfirmedID is for bytes that begin like a schema ID, and that a restore will write as they are.
func (s *Save) noteUnconfirmedID(p serde.Payload, failure error) {
	const longBytes, uuidBytes = 8, 16
	id, _, hasID := p.Split()
	if !hasID || id == (serde.SchemaID{}) { // No schema has the number 0.
		return
	}
	_, lookupFailed := errors.AsType[*serde.SchemaError](failure)
	side := recordview.SideOf(p)
	switch {
	case failure != nil && !lookupFailed:
		s.noteOnce(p, "some %ss of %s begin like the schema ID %v, but do not fit that schema, so they are saved as they are", side, p.Topic, id)
	case len(p.Data) == longBytes, len(p.Data) == uuidBytes: // Nothing suggests that it is more than a number.
	case lookupFailed:
		s.noteOnce(p, "some %ss of %s seem to have a schema ID, which a restore cannot translate: %v", side, p.Topic, failure)
	default:
		s.noteOnce(p, "some %ss of %s seem to have a schema ID, which a restore cannot translate unless you name its registry with --registry", side, p.Topic)
	}
}

// noteOnce prints each kind of note once for the keys of a topic, and once for its values.
func (s *Save) noteOnce(p serde.Payload, format string, args ...any) {
	if kind := [2]string{format, p.Subject()}; !s.noted[kind] {
		s.noted[kind] = true
		s.note(fmt.Sprintf(format, args...))
	}
}

// defineUsed defines a schema that records name, after its subject and what it references.
func (s *Save) defineUsed(ctx context.Context, source subjects.Registry, p serde.Payload, origin recordview.Origin) error {
	c, err := source.Client.Codec(ctx, origin.SchemaID(), p.Subject())
	if err != nil {
		return err
	}
	schema := c.Schema
	used := &recordfile.UsedSchema{Origin: origin, Topic: p.Topic, IsKey: p.IsKey, Subjects: source.SubjectsOf(ctx, origin.SchemaID()), Schema: *schema}
	if err := s.defineSubject(ctx, source, subjects.RouteOf(used.Subjects, p, p.Topic).From, schema); err != nil {
		return err
	}
	if err := s.defineReferenced(ctx, source, schema); err != nil {
		return err
	}
	s.pending = append(s.pending, &recordfile.Definition{Used: used})
	return nil
}

// defineSubject defines the live versions that the file lacks, unless it has the wanted one. A subject may grow during a save.
func (s *Save) defineSubject(ctx context.Context, source subjects.Source, subject string, wanted *serde.Schema) error {
	if subjects.Index(s.versions[subject], wanted) >= 0 {
		return nil
	}
	versions, err := source.Versions(ctx, subject)
	if err != nil {
		return fmt.Errorf("subject %s: %w", subject, err)
	}
	versions = slices.DeleteFunc(versions, func(v *serde.Schema) bool { return s.hasVersion(subject, v.Version) })
	if len(versions) == 0 {
		return nil
	}
	level, err := source.Compatibility(ctx, subject)
	if err != nil && !registryclient.IsAbsent(err) {
		return fmt.Errorf("subject %s: %w", subject, err)
	}
	s.versions[subject] = append(s.versions[subject], versions...)
	for _, v := range versions {
		v.Subject = subject // The registry may spell it with its context, or resolve an alias.
		s.pending = append(s.pending, &recordfile.Definition{Version: &recordfile.SubjectVersion{Schema: *v, Compatibility: level}})
		if err := s.defineReferenced(ctx, source, v); err != nil {
			return err
		}
	}
	return nil
}

// defineReferenced defines the subjects that a schema references.
func (s *Save) defineReferenced(ctx context.Context, source subjects.Source, schema *serde.Schema) error {
	for _, ref := range schema.References {
		subject, number := schema.SubjectOf(ref), int32(ref.Version)
		if s.hasVersion(subject, number) {
			continue
		}
		other, err := source.Referenced(ctx, schema, ref)
		if registryclient.IsAbsent(err) { // No record needs this version, because the schemas of the records have compiled.
			continue
		}
		if err == nil {
			err = s.defineSubject(ctx, source, subject, other)
		}
		if err == nil && !s.hasVersion(subject, number) {
			other.Subject, other.Version = subject, number
			s.versions[subject] = append(s.versions[subject], other)
			s.pending = append(s.pending, &recordfile.Definition{Version: &recordfile.SubjectVersion{Schema: *other, IsDeleted: true}})
			err = s.defineReferenced(ctx, source, other)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Save) hasVersion(subject string, number int32) bool {
	return slices.ContainsFunc(s.versions[subject], func(v *serde.Schema) bool { return v.Version == number })
}
