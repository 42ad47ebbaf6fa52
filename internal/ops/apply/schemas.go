package apply

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

// versionID is a version of a subject, by its number in the file.
type versionID struct {
	subject string
	version int32
}

func idOf(s *serde.Schema) versionID { return versionID{s.Subject, s.Version} }

// orderSchemas returns the file's schemas so that each follows its earlier versions and those that it references.
func (f *File) orderSchemas() (ordered []*serde.Schema, err error) {
	const visiting, done = 1, 2
	states := map[versionID]int{}
	var visit func(subject string, index int)
	visit = func(subject string, index int) {
		s := &f.Schemas[subject].Versions[index]
		if states[idOf(s)] == visiting {
			err = fmt.Errorf("version %d of subject %s references itself, directly or through others", s.Version, phrase.Printable(subject))
		}
		if states[idOf(s)] != 0 {
			return
		}
		if states[idOf(s)] = visiting; index > 0 {
			visit(subject, index-1)
		}
		for _, r := range s.References {
			if i := f.indexOf(r); i >= 0 {
				visit(r.Subject, i)
			}
		}
		states[idOf(s)], ordered = done, append(ordered, s)
	}
	for _, subject := range sortedKeys(f.Schemas) {
		for i := range f.Schemas[subject].Versions {
			visit(subject, i)
		}
	}
	return ordered, err
}

// indexOf returns the position of a referenced version in its subject, or -1 if the file does not define it.
func (f *File) indexOf(r serde.Reference) int {
	return slices.IndexFunc(f.Schemas[r.Subject].Versions, func(s serde.Schema) bool { return int(s.Version) == r.Version })
}

// registryState is what a registry has of a file's schemas.
type registryState struct {
	// versions has the registry's number of each version that it has.
	versions map[versionID]int32
	// compatibility is the level in effect for each subject.
	compatibility map[string]string
	// hasOwnLevel has the subjects that override the registry's compatibility level.
	hasOwnLevel map[string]bool
	// exists has the subjects with versions, even soft-deleted ones. It is read only for [Options.OnlyCreate].
	exists map[string]bool
}

func isNotFound(err error) bool {
	failure, ok := errors.AsType[*serde.ResponseError](err)
	return ok && failure.Code/100 == http.StatusNotFound
}

// request returns a schema as the registry takes it, or nil if the registry still lacks one that it references.
func (r *registryState) request(f *File, s *serde.Schema) *serde.Schema {
	q := &serde.Schema{Type: s.Type, Text: s.Text, References: slices.Clone(s.References)}
	for i, ref := range q.References {
		if f.indexOf(ref) < 0 {
			continue
		}
		if q.References[i].Version = int(r.versions[versionID{ref.Subject, int32(ref.Version)}]); q.References[i].Version == 0 {
			return nil
		}
	}
	return q
}

// lookUp asks the registry for a schema's version, because only it knows which texts mean the same.
func (r *registryState) lookUp(ctx context.Context, registry *serde.Registry, f *File, s *serde.Schema) error {
	q := r.request(f, s)
	if q == nil {
		return nil
	}
	var found serde.Schema
	err := registry.Do(ctx, http.MethodPost, serde.Path("subjects", s.Subject), q, &found)
	if err != nil && !isNotFound(err) {
		return fmt.Errorf("version %d of subject %s: %w", s.Version, phrase.Printable(s.Subject), err)
	}
	r.versions[idOf(s)] = found.Version
	return nil
}

func compatibilityOf(ctx context.Context, registry *serde.Registry, subject string) (level string, isOwn bool, err error) {
	var config struct {
		Level string `json:"compatibilityLevel"`
	}
	err = registry.Do(ctx, http.MethodGet, serde.Path("config", subject), nil, &config)
	if isOwn = err == nil; isNotFound(err) {
		err = registry.Do(ctx, http.MethodGet, "config", nil, &config)
	}
	return config.Level, isOwn, err
}

func hasVersions(ctx context.Context, registry *serde.Registry, subject string) (bool, error) {
	var versions []int
	err := registry.Do(ctx, http.MethodGet, serde.Path("subjects", subject, "versions")+"?deleted=true", nil, &versions)
	if isNotFound(err) {
		return false, nil
	}
	return len(versions) > 0, err
}

func (r *registryState) read(ctx context.Context, registry *serde.Registry, f *File, o Options) error {
	r.versions, r.compatibility = map[versionID]int32{}, map[string]string{}
	r.hasOwnLevel, r.exists = map[string]bool{}, map[string]bool{}
	ordered, err := f.orderSchemas()
	for i := 0; i < len(ordered) && err == nil; i++ {
		err = r.lookUp(ctx, registry, f, ordered[i])
	}
	for subject, s := range f.Schemas {
		if err == nil && s.Compatibility != "" {
			r.compatibility[subject], r.hasOwnLevel[subject], err = compatibilityOf(ctx, registry, subject)
		}
		if err == nil && o.OnlyCreate {
			r.exists[subject], err = hasVersions(ctx, registry, subject)
		}
	}
	return err
}

func (d *differ) schemas() {
	r := &d.have.registry
	changesLevel := map[string]bool{}
	for _, subject := range sortedKeys(d.want.Schemas) {
		want := d.want.Schemas[subject]
		if want.Compatibility == r.compatibility[subject] || d.OnlyCreate && (r.exists[subject] || r.hasOwnLevel[subject]) {
			continue
		}
		changesLevel[subject] = true
		d.add(func(ctx context.Context, t Target) error {
			return t.Registry.Do(ctx, http.MethodPut, serde.Path("config", subject), map[string]string{"compatibility": want.Compatibility}, new(any))
		}, "change the compatibility of subject %s from %s to %s", phrase.Printable(subject), r.compatibility[subject], want.Compatibility)
	}
	ordered, _ := d.want.orderSchemas() // Parse has rejected cycles.
	isFollowUp, skipped := map[string]bool{}, map[versionID]bool{}
	for _, s := range ordered {
		if r.versions[idOf(s)] != 0 {
			continue
		}
		if why := d.reasonToSkip(s, skipped); why != "" {
			skipped[idOf(s)] = true
			d.Skipped = append(d.Skipped, fmt.Sprintf("version %d of subject %s is not registered, because %s", s.Version, phrase.Printable(s.Subject), why))
			continue
		}
		step := d.add(func(ctx context.Context, t Target) error {
			q := r.request(d.want, s)
			if q == nil {
				return errors.New("the registry does not return a referenced schema that it has accepted")
			}
			if err := t.Registry.Do(ctx, http.MethodPost, serde.Path("subjects", s.Subject, "versions"), q, new(any)); err != nil {
				return err
			}
			return r.lookUp(ctx, t.Registry, d.want, s)
		}, "register version %d of subject %s", s.Version, phrase.Printable(s.Subject))
		// The registry compares a schema only with what it has now, at the level that it has now.
		if q := r.request(d.want, s); q != nil && !changesLevel[s.Subject] && !isFollowUp[s.Subject] {
			step.check = func(ctx context.Context, t Target) ([]string, error) {
				return nil, checkCompatible(ctx, t.Registry, s.Subject, q)
			}
		}
		isFollowUp[s.Subject] = true
	}
}

// reasonToSkip says why a missing version must not or cannot be registered, or returns "".
func (d *differ) reasonToSkip(s *serde.Schema, skipped map[versionID]bool) string {
	if d.OnlyCreate && d.have.registry.exists[s.Subject] {
		return "the subject exists"
	}
	for _, r := range s.References {
		if skipped[versionID{r.Subject, int32(r.Version)}] {
			return "a schema that it references is missing"
		}
	}
	return ""
}

func checkCompatible(ctx context.Context, registry *serde.Registry, subject string, s *serde.Schema) error {
	var verdict struct {
		IsCompatible bool     `json:"is_compatible"`
		Messages     []string `json:"messages"`
	}
	switch err := registry.Do(ctx, http.MethodPost, serde.Path("compatibility", "subjects", subject, "versions")+"?verbose=true", s, &verdict); {
	case isNotFound(err):
		return nil
	case err == nil && !verdict.IsCompatible:
		return errors.New("it is invalid or incompatible: " + phrase.Printable(strings.Join(verdict.Messages, "; ")))
	default:
		return err
	}
}
