package undo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/history"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

// get reads a route of the registry into result, and reports whether it exists.
func (t Target) get(ctx context.Context, path string, result any) (exists bool, _ error) {
	if t.Registry == nil {
		return false, errors.New("the cluster's schema registry is off")
	}
	err := t.Registry.Do(ctx, http.MethodGet, path, nil, result)
	if e, ok := errors.AsType[*serde.ResponseError](err); ok && e.Status == http.StatusNotFound {
		return false, nil
	}
	return err == nil, err
}

func (t Target) send(ctx context.Context, method, path string, body any) error {
	return t.Registry.Do(ctx, method, path, body, new(any))
}

// schemaVersion is whether one version of a subject is visible.
type schemaVersion struct {
	*planner
	entry *history.Entry
}

func (v *schemaVersion) path() string {
	return fmt.Sprintf("subjects/%s/versions/%d", url.PathEscape(v.entry.Name), v.entry.Schema.Version)
}

// find compares the ID, because another schema can have the version's number after a permanent deletion.
func (v *schemaVersion) find(ctx context.Context, query string) (bool, error) {
	var found struct{ ID int32 }
	exists, err := v.get(ctx, v.path()+query, &found)
	return exists && found.ID == v.entry.Schema.ID, err
}

func (v *schemaVersion) read(ctx context.Context) (values, error) {
	exists, err := v.find(ctx, "")
	return existence(exists), err
}

func (v *schemaVersion) write(ctx context.Context, to values, isDryRun bool) error {
	switch {
	case to.exists() && isDryRun:
		if isStored, err := v.find(ctx, "?deleted=true"); !isStored {
			return cmp.Or[error](err, irreversibleError("it was permanently deleted"))
		}
		return v.checkWritable(ctx, v.entry.Name)
	case to.exists():
		return v.send(ctx, http.MethodPost, v.path()+"/restore", struct{}{})
	case isDryRun:
		return cmp.Or(v.checkWritable(ctx, v.entry.Name), v.checkUnreferenced(ctx))
	}
	return v.delete(ctx)
}

func (v *schemaVersion) checkUnreferenced(ctx context.Context) error {
	var referrers []int32
	_, err := v.get(ctx, v.path()+"/referencedby", &referrers)
	for _, id := range referrers {
		if !v.hasStep(func(r resource) bool { o, ok := r.(*schemaVersion); return ok && o.entry.Schema.ID == id }) {
			return fmt.Errorf("the schema with the ID %d references it", id)
		}
	}
	return err
}

// delete keeps the subject's configuration, which the registry deletes with the last version.
func (v *schemaVersion) delete(ctx context.Context) error {
	path, config := "config/"+url.PathEscape(v.entry.Name), map[string]any{}
	hadConfig, err := v.get(ctx, path, &config)
	if err == nil {
		err = v.send(ctx, http.MethodDelete, v.path(), nil)
	}
	if err != nil || !hadConfig {
		return err
	}
	if hasConfig, err := v.get(ctx, path, new(any)); hasConfig || err != nil {
		return err
	}
	return v.send(ctx, http.MethodPut, path, config)
}

const modeKey = "mode"

// schemaSettings are the configuration or the mode of a subject, a context or the whole registry.
type schemaSettings struct {
	*planner
	change *netChange
	route  string
}

func newSchemaSettings(p *planner, c *netChange) *schemaSettings {
	if slices.ContainsFunc(c.newest.Changes, func(x history.Change) bool { return x.Key == modeKey }) {
		return &schemaSettings{p, c, modeKey}
	}
	return &schemaSettings{p, c, "config"}
}

// registryOrder makes the registry writable before the other steps, and read-only after them.
func registryOrder(c *netChange) int {
	switch s, ok := c.resource.(*schemaSettings); {
	case !ok || s.route != modeKey:
		return 0
	case c.before[modeKey] != nil && strings.HasPrefix(*c.before[modeKey], "READONLY"):
		return 1
	}
	return -1
}

// checkWritable rejects a change in a read-only scope, unless an earlier step changes a mode that may apply to it.
func (p *planner) checkWritable(ctx context.Context, scope string) error {
	if p.hasStep(func(r resource) bool {
		s, ok := r.(*schemaSettings)
		return ok && s.route == modeKey && (s.scope() == scope || s.scope() == "" || strings.HasSuffix(s.scope(), ":"))
	}) {
		return nil
	}
	var found struct{ Mode string }
	if _, err := p.get(ctx, scopePath(modeKey, scope)+"?defaultToGlobal=true", &found); !strings.HasPrefix(found.Mode, "READONLY") {
		return err
	}
	return fmt.Errorf("it is in %s mode", phrase.Printable(found.Mode))
}

func scopePath(route, scope string) string {
	return route + phrase.If(scope != "", "/"+url.PathEscape(scope))
}

func (s *schemaSettings) scope() string { return s.change.newest.Name }

func (s *schemaSettings) path() string { return scopePath(s.route, s.scope()) }

// readOwn leaves out the defaults that the whole registry shows for what is not set, unless the entries name that value.
func (s *schemaSettings) readOwn(ctx context.Context) (map[string]any, error) {
	own := map[string]any{}
	_, err := s.get(ctx, s.path(), &own)
	maps.DeleteFunc(own, func(key string, value any) bool {
		isNamed := equal(s.change.before[key], history.Value(value)) || equal(s.change.after[key], history.Value(value))
		return s.scope() == "" && (value == "BACKWARD" || value == "READWRITE") && !isNamed
	})
	return own, err
}

func (s *schemaSettings) read(ctx context.Context) (values, error) {
	own, err := s.readOwn(ctx)
	now := values{}
	for key, value := range own {
		now[key] = history.SchemaSetting(value)
	}
	return now, err
}

// write sends all of the scope's settings, because the registry can only remove them together.
func (s *schemaSettings) write(ctx context.Context, to values, isDryRun bool) error {
	if isDryRun && s.route != modeKey {
		return s.checkWritable(ctx, s.scope())
	}
	own, err := s.readOwn(ctx)
	if err != nil || isDryRun {
		return err
	}
	mustClear := false
	for key, value := range to {
		switch {
		case value == nil:
			mustClear = mustClear || own[key] != nil
			delete(own, key)
		case key == "normalize":
			own[key] = *value == "true"
		default:
			own[key] = *value
		}
	}
	if mustClear {
		err = s.send(ctx, http.MethodDelete, s.path(), nil)
	}
	if err == nil && len(own) > 0 {
		err = s.send(ctx, http.MethodPut, s.path()+"?force=true", own) // A scope that has schemas returns to IMPORT only by force.
	}
	return err
}
