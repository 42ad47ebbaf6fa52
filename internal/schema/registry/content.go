package registry

import (
	"cmp"
	"maps"
	"slices"
)

// The schema types. Avro is the default, and is stored as the empty string.
const (
	AvroType     = "AVRO"
	JsonType     = "JSON"
	ProtobufType = "PROTOBUF"
)

// Content is everything that a schema ID identifies.
type Content struct {
	Type       string      `json:"schemaType,omitempty"`
	References []Reference `json:"references,omitempty"`
	Metadata   *metadata   `json:"metadata,omitempty"`
	RuleSet    ruleSet     `json:"ruleSet,omitempty"`
	Text       string      `json:"schema"`
}

// Reference names a version that a schema imports.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// metadata annotates a schema for clients.
type metadata struct {
	Tags       map[string][]string `json:"tags,omitempty"`
	Properties map[string]string   `json:"properties,omitempty"`
	Sensitive  []string            `json:"sensitive,omitempty"`
}

// ruleSet holds lists of rules, such as domainRules, which clients run. The registry only stores them.
type ruleSet map[string]any

func (c *Content) typeName() string { return cmp.Or(c.Type, AvroType) }

// tidy normalizes absent values, which clients encode in different ways.
func (c *Content) tidy() {
	if c.Type == AvroType {
		c.Type = ""
	}
	c.Metadata, c.RuleSet = mergeMetadata(c.Metadata), mergeRuleSets(c.RuleSet)
}

// mergeMetadata returns the union of layers, or nil if the union is empty. Later layers take precedence.
func mergeMetadata(layers ...*metadata) *metadata {
	merged := &metadata{Tags: map[string][]string{}, Properties: map[string]string{}}
	for _, m := range layers {
		if m != nil {
			for path, tags := range m.Tags {
				merged.Tags[path] = slices.Sorted(slices.Values(tags))
			}
			maps.Copy(merged.Properties, m.Properties)
			merged.Sensitive = append(merged.Sensitive, m.Sensitive...)
		}
	}
	if len(merged.Tags)+len(merged.Properties)+len(merged.Sensitive) == 0 {
		return nil
	}
	slices.Sort(merged.Sensitive)
	merged.Sensitive = slices.Compact(merged.Sensitive)
	return merged
}

// mergeRuleSets concatenates the lists of its arguments. A rule replaces one of the same name from an earlier argument.
func mergeRuleSets(layers ...ruleSet) ruleSet {
	nameOf := func(rule any) string {
		fields, _ := rule.(map[string]any)
		name, _ := fields["name"].(string)
		return name
	}
	merged := ruleSet{}
	for _, layer := range layers {
		for list, value := range layer {
			switch rules, isList := value.([]any); {
			case len(rules) > 0:
				earlier, _ := merged[list].([]any)
				merged[list] = append(slices.DeleteFunc(earlier, func(old any) bool {
					return slices.ContainsFunc(rules, func(rule any) bool { return nameOf(rule) == nameOf(old) })
				}), rules...)
			case !isList && value != nil:
				merged[list] = value
			}
		}
	}
	if len(merged) == 0 {
		return nil
	}
	return merged
}

func (m *metadata) Property(name string) string {
	if m == nil {
		return ""
	}
	return m.Properties[name]
}

func (c *Content) hasAnnotations() bool { return c.Metadata != nil || c.RuleSet != nil }

func (c *Content) annotations() string { return string(marshal([]any{c.Metadata, c.RuleSet})) }

func (c *Content) hasSameAnnotations(other *Content) bool {
	return !c.hasAnnotations() && !other.hasAnnotations() || c.annotations() == other.annotations()
}

// versionProperty is a metadata property that the registry keeps equal to the number of the version that has it.
const versionProperty = "confluent:version"

// withVersionProperty returns c with another value of versionProperty, or without it if value is empty.
func (c Content) withVersionProperty(value string) *Content {
	c.Metadata = mergeMetadata(c.Metadata, &metadata{Properties: map[string]string{versionProperty: value}})
	if value == "" {
		delete(c.Metadata.Properties, versionProperty)
		c.Metadata = mergeMetadata(c.Metadata)
	}
	return &c
}

// Rules returns the rules of all phases.
func (r ruleSet) Rules() (all []map[string]any) {
	for _, phase := range []string{"migrationRules", "domainRules", "encodingRules"} {
		list, _ := r[phase].([]any)
		for _, rule := range list {
			if fields, ok := rule.(map[string]any); ok {
				all = append(all, fields)
			}
		}
	}
	return all
}
