package registry

import (
	"cmp"
	"crypto/md5"
	"encoding/binary"
	"io"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

// The schema types. Avro is the default, and is stored as the empty string.
const (
	avroType     = "AVRO"
	jsonType     = "JSON"
	protobufType = "PROTOBUF"
)

// content is everything that a schema ID identifies.
type content struct {
	Type       string      `json:"schemaType,omitempty"`
	References []reference `json:"references,omitempty"`
	Metadata   *metadata   `json:"metadata,omitempty"`
	RuleSet    ruleSet     `json:"ruleSet,omitempty"`
	Text       string      `json:"schema"`
}

type reference struct {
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

func (c *content) typeName() string { return cmp.Or(c.Type, avroType) }

// tidy normalizes absent values, which clients encode in different ways.
func (c *content) tidy() {
	if c.Type == avroType {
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

func (m *metadata) property(name string) string {
	if m == nil {
		return ""
	}
	return m.Properties[name]
}

func (c *content) hasAnnotations() bool { return c.Metadata != nil || c.RuleSet != nil }

func (c *content) annotations() string { return string(marshal([]any{c.Metadata, c.RuleSet})) }

func (c *content) hasSameAnnotations(other *content) bool {
	return !c.hasAnnotations() && !other.hasAnnotations() || c.annotations() == other.annotations()
}

// guid returns the schema's GUID, which is the same in every context. It uses MD5 only to match Confluent's GUIDs.
func (c *content) guid() string {
	digest := md5.New()
	_, _ = io.WriteString(digest, c.Text)
	for _, r := range c.References {
		digest.Write(binary.BigEndian.AppendUint32([]byte(r.Name+r.Subject), uint32(r.Version)))
	}
	if c.hasAnnotations() {
		_, _ = io.WriteString(digest, c.annotations())
	}
	return serde.FormatGUID(digest.Sum(nil))
}
