package registryapi

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/barnabas-log/barnabas/internal/history"
	"github.com/barnabas-log/barnabas/internal/schema/registry"
)

// audit puts a committed change on record.
func (q *request) audit(effects registry.Effects) {
	record := func(action history.Action, scope string, schema *history.Schema, changes []history.Change) {
		q.Audit(q.caller.Identity, history.Entry{
			Action: action, Type: history.TypeSubject, Name: scope, Topic: registry.TopicOf(scope), Schema: schema, Changes: changes,
		})
	}
	// Changes are undone from the newest to the oldest, which must restore a subject's first version first.
	for _, v := range slices.Backward(effects.Deleted) {
		record(history.SchemaDeleted, v.Subject, schemaOf(v), nil)
	}
	for _, v := range effects.Purged {
		record(history.SchemaPurged, v.Subject, schemaOf(v), nil)
	}
	for _, v := range effects.Registered {
		record(history.SchemaRegistered, v.Subject, schemaOf(v), nil)
	}
	for _, s := range effects.Settings {
		if changes := settingChanges(s); len(changes) > 0 && !reflect.DeepEqual(s.Before, s.After) {
			record(history.SchemaSettingChanged, s.Scope, nil, changes)
		}
	}
}

func schemaOf(v *registry.Version) *history.Schema {
	s := &history.Schema{Version: v.Version, ID: v.ID, Format: cmp.Or(v.Type, registry.AvroType), IsAnnotated: v.Metadata != nil || v.RuleSet != nil}
	for _, r := range v.References {
		s.References = append(s.References, fmt.Sprintf("%s=%s:%d", r.Name, r.Subject, r.Version))
	}
	return s
}

func settingChanges(s registry.SettingsChange) (changes []history.Change) {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(s.Before)), maps.Keys(s.After))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		changes = append(changes, history.Change{Key: key, Before: history.SchemaSetting(s.Before[key]), After: history.SchemaSetting(s.After[key])})
	}
	return changes
}
