package registry

import (
	"cmp"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/record"
)

const (
	readWriteMode = "READWRITE"
	readOnlyMode  = "READONLY"
	// overrideMode makes a context or the registry read-only whatever the modes of its subjects are.
	overrideMode = "READONLY_OVERRIDE"
	// ImportMode lets clients choose IDs and version numbers.
	ImportMode = "IMPORT"

	lenientPolicy = "LENIENT"
)

// ScopeConfig holds the settings of a scope: a subject, a context, or the whole registry. Empty fields are inherited.
type ScopeConfig struct {
	Alias            string    `json:"alias,omitempty"`
	Normalize        *bool     `json:"normalize,omitempty"`
	Level            string    `json:"compatibilityLevel,omitempty"`
	Policy           string    `json:"compatibilityPolicy,omitempty"`
	Group            string    `json:"compatibilityGroup,omitempty"`
	DefaultMetadata  *metadata `json:"defaultMetadata,omitempty"`
	OverrideMetadata *metadata `json:"overrideMetadata,omitempty"`
	DefaultRuleSet   ruleSet   `json:"defaultRuleSet,omitempty"`
	OverrideRuleSet  ruleSet   `json:"overrideRuleSet,omitempty"`
}

// over returns c with its empty fields taken from base.
func (c ScopeConfig) over(base ScopeConfig) ScopeConfig {
	c.Alias, c.Normalize, c.Level = cmp.Or(c.Alias, base.Alias), cmp.Or(c.Normalize, base.Normalize), cmp.Or(c.Level, base.Level)
	c.Policy, c.Group = cmp.Or(c.Policy, base.Policy), cmp.Or(c.Group, base.Group)
	c.DefaultMetadata, c.OverrideMetadata = cmp.Or(c.DefaultMetadata, base.DefaultMetadata), cmp.Or(c.OverrideMetadata, base.OverrideMetadata)
	if c.DefaultRuleSet == nil {
		c.DefaultRuleSet = base.DefaultRuleSet
	}
	if c.OverrideRuleSet == nil {
		c.OverrideRuleSet = base.OverrideRuleSet
	}
	return c
}

// scopesOf returns a scope and those that it inherits from, the most specific first.
func scopesOf(scope string) []string { return []string{scope, ContextOf(scope), "", globalContext} }

// ConfigFor returns the effective settings of a scope, including inherited ones.
func (s *State) ConfigFor(scope string) (effective ScopeConfig) {
	for _, outer := range scopesOf(scope) {
		c, _ := s.configs.Get(outer)
		effective = effective.over(c)
	}
	return effective.over(ScopeConfig{Level: "BACKWARD"})
}

// ModeFor returns the effective mode of a scope.
func (s *State) ModeFor(scope string) (effective string) {
	for _, outer := range scopesOf(scope) {
		if mode, _ := s.modes.Get(outer); effective == "" || mode == overrideMode {
			effective = mode
		}
	}
	return cmp.Or(effective, readWriteMode)
}

// ResolveAlias returns the target if subject is an alias, and otherwise subject itself.
func (s *State) ResolveAlias(subject string) string {
	if c, _ := s.configs.Get(subject); c.Alias != "" && subject != ContextOf(subject) {
		return Qualify(ContextOf(subject), c.Alias)
	}
	return subject
}

func (s *State) checkWritable(scope string) error {
	if mode := s.ModeFor(scope); mode == readOnlyMode || mode == overrideMode {
		return Errorf(CodeNotPermitted, "%s is in %s mode", DescribeScope(scope), mode)
	}
	return nil
}

// DescribeScope names a subject, a context or the registry in an error message.
func DescribeScope(scope string) string {
	switch scope {
	case "":
		return "the registry"
	case ContextOf(scope):
		return "the context " + scope
	}
	return "the subject " + scope
}

// ConfigUpdate is the body of PUT /config. PUT and GET use different field names for the compatibility level.
type ConfigUpdate struct {
	ScopeConfig
	Compatibility string `json:"compatibility,omitempty"`
	// Alias and Group can be removed with an empty string.
	Alias          *string `json:"alias,omitempty"`
	Group          *string `json:"compatibilityGroup,omitempty"`
	ValidateFields bool    `json:"validateFields,omitempty"`
	ValidateRules  bool    `json:"validateRules,omitempty"`
}

// SetConfig changes the settings of a scope that u names, and keeps the others.
func (s *State) SetConfig(scope string, u ConfigUpdate) (Change, error) {
	levels := []string{"NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"}
	u.Compatibility, u.Policy, u.Level = strings.ToUpper(cmp.Or(u.Compatibility, u.Level)), strings.ToUpper(u.Policy), ""
	old, _ := s.configs.Get(scope)
	updated := ScopeConfig{Level: u.Compatibility}.over(u.ScopeConfig).over(old)
	updated.Alias, updated.Group = *cmp.Or(u.Alias, &old.Alias), *cmp.Or(u.Group, &old.Group)
	switch {
	case u.Compatibility != "" && !slices.Contains(levels, u.Compatibility):
		return Change{}, Errorf(CodeInvalidConfig, "the compatibility level %q is not one of %s", u.Compatibility, strings.Join(levels, ", "))
	case !slices.Contains([]string{"", "STRICT", lenientPolicy}, u.Policy):
		return Change{}, Errorf(CodeInvalidConfig, "the compatibilityPolicy %q is not STRICT or LENIENT", u.Policy)
	case u.ValidateFields || u.ValidateRules:
		return Change{}, Errorf(CodeInvalidConfig, "validateFields and validateRules are not supported")
	case updated.Alias != "" && scope == ContextOf(scope):
		return Change{}, Errorf(CodeInvalidConfig, "only a subject can have an alias")
	case string(marshal(u)) == "{}":
		return Change{}, Errorf(CodeInvalidConfig, `the request has no setting, such as "compatibility"`)
	}
	return Change{[]record.Record{put(newKey(configKey, scope, 0), configValue{scope, updated})}, u}, s.checkWritable(scope)
}

// OwnConfig returns the settings of a scope without inherited values. The registry-wide scope always has a
// compatibility level.
func (s *State) OwnConfig(scope string) (ScopeConfig, error) {
	own, ok := s.configs.Get(scope)
	switch {
	case scope == "":
		return s.ConfigFor(""), nil
	case !ok:
		return own, Errorf(CodeNoConfig, "%s has no compatibility level of its own", DescribeScope(scope))
	}
	own.Level = s.ConfigFor(scope).Level
	return own, nil
}

// DeleteConfig makes a scope inherit all its settings.
func (s *State) DeleteConfig(scope string) (Change, error) {
	old, err := s.OwnConfig(scope)
	if err != nil {
		return Change{}, SubjectNotFound(scope)
	}
	return Change{s.remove(newKey(configKey, scope, 0)), old}, s.checkWritable(scope)
}

// SetMode sets the mode of a scope. Without force, only a scope without schemas may enter ImportMode.
func (s *State) SetMode(scope, mode string, force bool) (Change, error) {
	modes := []string{readWriteMode, readOnlyMode, overrideMode, ImportMode}
	if !slices.Contains(modes, mode) {
		return Change{}, Errorf(CodeInvalidMode, "the mode %q is not one of %s", mode, strings.Join(modes, ", "))
	}
	if mode == ImportMode && !force && s.ModeFor(scope) != ImportMode && len(WithoutDeleted(s.versionsIn(scope))) > 0 {
		return Change{}, Errorf(CodeNotPermitted, "%s has schemas already: set force=true to import more", DescribeScope(scope))
	}
	return Change{[]record.Record{put(newKey(modeKey, scope, 0), ModeValue{scope, mode})}, ModeValue{Mode: mode}}, nil
}

// OwnMode is like ModeFor, but fails for a subject or context that only inherits its mode.
func (s *State) OwnMode(scope string) (ModeValue, error) {
	if _, ok := s.modes.Get(scope); !ok && scope != "" {
		return ModeValue{}, Errorf(CodeNoMode, "%s has no mode of its own", DescribeScope(scope))
	}
	return ModeValue{Mode: s.ModeFor(scope)}, nil
}

// DeleteMode makes a scope inherit its mode.
func (s *State) DeleteMode(scope string) (Change, error) {
	old, err := s.OwnMode(scope)
	if err != nil {
		return Change{}, SubjectNotFound(scope)
	}
	return Change{s.remove(newKey(modeKey, scope, 0)), old}, nil
}

// DeleteModesIn deletes the modes of a context and of all its subjects, or none if authorize fails for one of them.
func (s *State) DeleteModesIn(context string, authorize func(scope string) error) (Change, error) {
	c := Change{Response: ModeValue{Mode: s.ModeFor(context)}}
	for _, scope := range s.modes.Keys() {
		if ContextOf(scope) != context {
			continue
		}
		if err := authorize(scope); err != nil {
			return Change{}, err
		}
		c.records = append(c.records, s.remove(newKey(modeKey, scope, 0))...)
	}
	return c, nil
}
