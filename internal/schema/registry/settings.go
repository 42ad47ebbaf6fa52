package registry

import (
	"cmp"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/record"
)

const (
	readWriteMode = "READWRITE"
	readOnlyMode  = "READONLY"
	// overrideMode makes a context or the registry read-only whatever the modes of its subjects are.
	overrideMode = "READONLY_OVERRIDE"
	importMode   = "IMPORT"

	lenientPolicy = "LENIENT"
)

// scopeConfig holds the settings of a scope: a subject, a context, or the whole registry. Empty fields are inherited.
type scopeConfig struct {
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
func (c scopeConfig) over(base scopeConfig) scopeConfig {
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
func scopesOf(scope string) []string { return []string{scope, contextOf(scope), "", globalContext} }

func (s *state) configFor(scope string) (effective scopeConfig) {
	for _, outer := range scopesOf(scope) {
		c, _ := s.configs.Get(outer)
		effective = effective.over(c)
	}
	return effective.over(scopeConfig{Level: "BACKWARD"})
}

func (s *state) modeFor(scope string) (effective string) {
	for _, outer := range scopesOf(scope) {
		if mode, _ := s.modes.Get(outer); effective == "" || mode == overrideMode {
			effective = mode
		}
	}
	return cmp.Or(effective, readWriteMode)
}

// resolveAlias returns the target if subject is an alias, and otherwise subject itself.
func (s *state) resolveAlias(subject string) string {
	if c, _ := s.configs.Get(subject); c.Alias != "" && subject != contextOf(subject) {
		return qualify(contextOf(subject), c.Alias)
	}
	return subject
}

func (s *state) checkWritable(scope string) error {
	if mode := s.modeFor(scope); mode == readOnlyMode || mode == overrideMode {
		return gateway.Errorf(codeNotPermitted, "%s is in %s mode", describeScope(scope), mode)
	}
	return nil
}

func describeScope(scope string) string {
	switch scope {
	case "":
		return "the registry"
	case contextOf(scope):
		return "the context " + scope
	}
	return "the subject " + scope
}

// configUpdate is the body of PUT /config. PUT and GET use different field names for the compatibility level.
type configUpdate struct {
	scopeConfig
	Compatibility string `json:"compatibility,omitempty"`
	// Alias and Group can be removed with an empty string.
	Alias          *string `json:"alias,omitempty"`
	Group          *string `json:"compatibilityGroup,omitempty"`
	ValidateFields bool    `json:"validateFields,omitempty"`
	ValidateRules  bool    `json:"validateRules,omitempty"`
}

func (s *state) setConfig(scope string, u configUpdate) (change, error) {
	levels := []string{"NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"}
	u.Compatibility, u.Policy, u.Level = strings.ToUpper(cmp.Or(u.Compatibility, u.Level)), strings.ToUpper(u.Policy), ""
	old, _ := s.configs.Get(scope)
	updated := scopeConfig{Level: u.Compatibility}.over(u.scopeConfig).over(old)
	updated.Alias, updated.Group = *cmp.Or(u.Alias, &old.Alias), *cmp.Or(u.Group, &old.Group)
	switch {
	case u.Compatibility != "" && !slices.Contains(levels, u.Compatibility):
		return change{}, gateway.Errorf(codeInvalidConfig, "the compatibility level %q is not one of %s", u.Compatibility, strings.Join(levels, ", "))
	case !slices.Contains([]string{"", "STRICT", lenientPolicy}, u.Policy):
		return change{}, gateway.Errorf(codeInvalidConfig, "the compatibilityPolicy %q is not STRICT or LENIENT", u.Policy)
	case u.ValidateFields || u.ValidateRules:
		return change{}, gateway.Errorf(codeInvalidConfig, "validateFields and validateRules are not supported")
	case updated.Alias != "" && scope == contextOf(scope):
		return change{}, gateway.Errorf(codeInvalidConfig, "only a subject can have an alias")
	case string(marshal(u)) == "{}":
		return change{}, gateway.Errorf(codeInvalidConfig, `the request has no setting, such as "compatibility"`)
	}
	return change{[]record.Record{put(newKey(configKey, scope, 0), configValue{scope, updated})}, u}, s.checkWritable(scope)
}

// ownConfig returns the settings of a scope without inherited values. The registry-wide scope always has a
// compatibility level.
func (s *state) ownConfig(scope string) (scopeConfig, error) {
	own, ok := s.configs.Get(scope)
	switch {
	case scope == "":
		return s.configFor(""), nil
	case !ok:
		return own, gateway.Errorf(codeNoConfig, "%s has no compatibility level of its own", describeScope(scope))
	}
	own.Level = s.configFor(scope).Level
	return own, nil
}

func (s *state) deleteConfig(scope string) (change, error) {
	old, err := s.ownConfig(scope)
	if err != nil {
		return change{}, errNoSubject(scope)
	}
	return change{s.remove(newKey(configKey, scope, 0)), old}, s.checkWritable(scope)
}

func (s *state) setMode(scope, mode string, force bool) (change, error) {
	modes := []string{readWriteMode, readOnlyMode, overrideMode, importMode}
	if !slices.Contains(modes, mode) {
		return change{}, gateway.Errorf(codeInvalidMode, "the mode %q is not one of %s", mode, strings.Join(modes, ", "))
	}
	if mode == importMode && !force && s.modeFor(scope) != importMode && len(withoutDeleted(s.versionsIn(scope))) > 0 {
		return change{}, gateway.Errorf(codeNotPermitted, "%s has schemas already: set force=true to import more", describeScope(scope))
	}
	return change{[]record.Record{put(newKey(modeKey, scope, 0), modeValue{scope, mode})}, modeValue{Mode: mode}}, nil
}

func (s *state) ownMode(scope string) (modeValue, error) {
	if _, ok := s.modes.Get(scope); !ok && scope != "" {
		return modeValue{}, gateway.Errorf(codeNoMode, "%s has no mode of its own", describeScope(scope))
	}
	return modeValue{Mode: s.modeFor(scope)}, nil
}

func (s *state) deleteMode(scope string) (change, error) {
	old, err := s.ownMode(scope)
	if err != nil {
		return change{}, errNoSubject(scope)
	}
	return change{s.remove(newKey(modeKey, scope, 0)), old}, nil
}
