package registryclient

import (
	"fmt"
	"slices"
	"strings"
)

// Schema is a schema as the registry takes and returns it.
type Schema struct {
	Subject    string      `json:"subject,omitempty"`
	Version    int32       `json:"version,omitempty"`
	ID         uint32      `json:"id,omitempty"`
	Type       string      `json:"schemaType,omitempty"` // Empty means Avro.
	References []Reference `json:"references,omitempty"`
	RuleSet    *RuleSet    `json:"ruleSet,omitempty"`
	Text       string      `json:"schema"`
}

// Reference names a version of a subject that a schema uses.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// SubjectOf returns the subject of one of the schema's references, which is relative to the schema's context.
func (s *Schema) SubjectOf(r Reference) string {
	if rest, inContext := strings.CutPrefix(s.Subject, ":."); inContext && !strings.HasPrefix(r.Subject, ":.") {
		name, _, _ := strings.Cut(rest, ":")
		return ":." + name + ":" + r.Subject
	}
	return r.Subject
}

// RuleSet holds the rules that Confluent's serializers apply to each record.
type RuleSet struct {
	DomainRules   []Rule `json:"domainRules,omitempty"`
	EncodingRules []Rule `json:"encodingRules,omitempty"`
}

// Rule has the fields of a rule that this package needs. The package does not run rules.
type Rule struct {
	Name     string `json:"name"`
	Type     string `json:"type"`
	Disabled bool   `json:"disabled,omitempty"`
}

// CheckNoEncryption fails if records must not be written in the clear.
func (s *Schema) CheckNoEncryption() error {
	if s.RuleSet == nil {
		return nil
	}
	for _, rule := range slices.Concat(s.RuleSet.DomainRules, s.RuleSet.EncodingRules) {
		if strings.HasPrefix(strings.ToUpper(rule.Type), "ENCRYPT") && !rule.Disabled {
			return fmt.Errorf("its rule %q requires encryption, which Barnabas cannot do: use a serializer that has the key", rule.Name)
		}
	}
	return nil
}

// Source is the text of a schema and of all that it references.
type Source struct {
	Type, Text string
	// Ordered lists the referenced schema texts, each after the schemas that it references. ByName has the same texts,
	// keyed by reference name.
	Ordered []string
	ByName  map[string]string
}
