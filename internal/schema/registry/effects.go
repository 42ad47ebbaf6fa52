package registry

import (
	"encoding/json"
	"slices"
)

// Effects describes a committed change.
type Effects struct {
	Registered, Deleted, Purged []*Version
	Settings                    []SettingsChange
}

// SettingsChange has a scope's own mode, or all of its own configuration, by the names in the HTTP API.
type SettingsChange struct {
	Scope         string
	Before, After map[string]any
}

// effectsOf reads the records that this registry has decided on top of s, which therefore always decode.
func (s *State) effectsOf(c Change) (e Effects) {
	for _, r := range c.records {
		var k key
		if json.Unmarshal(r.Key, &k) != nil || !slices.Equal(marshal(k), r.Key) { // It repeats a tombstone in another spelling.
			continue
		}
		var subject string
		if k.Subject != nil {
			subject = *k.Subject
		}
		switch k.Type {
		case deleteSubjectKey:
			e.Deleted = append(e.Deleted, s.VersionsOf(subject, false)...)
		case schemaKey:
			old, _ := s.Find(subject, k.Version, true)
			e.addVersion(old, r.Value)
		case configKey:
			old, _ := s.configs.Get(subject)
			e.Settings = append(e.Settings, SettingsChange{subject, settingsIn(marshal(old)), settingsIn(r.Value)})
		case modeKey:
			change := SettingsChange{Scope: subject, After: settingsIn(r.Value)}
			if old, ok := s.modes.Get(subject); ok {
				change.Before = settingsIn(marshal(ModeValue{Mode: old}))
			}
			e.Settings = append(e.Settings, change)
		}
	}
	return e
}

func (e *Effects) addVersion(old *Version, value []byte) {
	switch v := new(Version); {
	case value == nil && old != nil:
		e.Purged = append(e.Purged, old)
	case json.Unmarshal(value, v) != nil:
	case v.Deleted:
		e.Deleted = append(e.Deleted, v)
	default:
		e.Registered = append(e.Registered, v)
	}
}

func settingsIn(value []byte) (settings map[string]any) {
	_ = json.Unmarshal(value, &settings) // A tombstone has none.
	delete(settings, "subject")
	return settings
}
