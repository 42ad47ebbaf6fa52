package jsonschema

import (
	"encoding/json"
	"math"
	"strconv"

	library "github.com/google/jsonschema-go/jsonschema"
)

// Validator returns a function that checks JSON text against the schema. It does not check formats, or patterns with
// syntax that Go lacks. The function is safe for concurrent use.
func (s *Schema) Validator() (func(text []byte) error, error) {
	// The library supports only drafts 7 and 2020-12. Give it a translation of the parsed schema, with all referenced
	// schemas in $defs.
	t := &translator{names: map[*node]string{}}
	root, definitions := t.translate(s.root), map[string]*library.Schema{}
	for i := 0; i < len(t.targets); i++ {
		definitions[t.names[t.targets[i]]] = t.translate(t.targets[i])
	}
	root.Defs = definitions
	resolved, err := root.Resolve(nil)
	if err != nil {
		return nil, err
	}
	return func(text []byte) error {
		var value any
		if err := json.Unmarshal(text, &value); err != nil {
			return err
		}
		return resolved.Validate(value)
	}, nil
}

type translator struct {
	targets []*node
	names   map[*node]string
}

func (t *translator) translate(n *node) *library.Schema {
	switch {
	case n == nil:
		return nil
	case n.types == 0 || n.enum != nil && len(n.enum) == 0:
		return &library.Schema{Not: &library.Schema{}}
	}
	s := &library.Schema{
		Enum: n.enum, PrefixItems: t.list(n.prefixItems), Items: t.translate(n.items), UniqueItems: n.uniqueItems,
		Contains: t.translate(n.contains), UnevaluatedItems: t.translate(n.unevaluatedItems),
		Properties: t.members(n.properties), AdditionalProperties: t.translate(n.additionalProperties), Required: n.required,
		PropertyNames: t.translate(n.propertyNames), DependentRequired: n.dependentRequired, DependentSchemas: t.members(n.dependentSchemas),
		UnevaluatedProperties: t.translate(n.unevaluatedProperties), PatternProperties: map[string]*library.Schema{},
		AllOf: t.list(n.allOf), AnyOf: t.list(n.anyOf), OneOf: t.list(n.oneOf), Not: t.translate(n.not),
		If: t.translate(n.condition), Then: t.translate(n.then), Else: t.translate(n.otherwise),
	}
	if n.types != allTypes {
		s.Types = n.types.names()
	}
	if n.ref != nil {
		if t.names[n.ref] == "" {
			t.names[n.ref], t.targets = strconv.Itoa(len(t.targets)), append(t.targets, n.ref)
		}
		s.Ref = "#/$defs/" + t.names[n.ref]
	}
	translateLimits(n, s)
	for _, p := range n.patternProperties {
		if p.compiled != nil {
			s.PatternProperties[p.text] = t.translate(p.schema)
		} else { // Go cannot evaluate the pattern, so any property might match it.
			s.AdditionalProperties, s.UnevaluatedProperties = nil, nil
		}
	}
	return s
}

func translateLimits(n *node, s *library.Schema) {
	s.Minimum, s.ExclusiveMinimum = n.lower.keywords(1)
	s.Maximum, s.ExclusiveMaximum = n.upper.keywords(-1)
	s.MinLength, s.MaxLength = n.length.keywords()
	s.MinItems, s.MaxItems = n.itemCount.keywords()
	s.MinProperties, s.MaxProperties = n.propertyCount.keywords()
	if n.contains != nil {
		s.MinContains, s.MaxContains = &n.containsCount.min, &n.containsCount.max
	}
	if n.multipleOf != 0 {
		s.MultipleOf = &n.multipleOf
	}
	if n.pattern != nil && n.pattern.compiled != nil {
		s.Pattern = n.pattern.text
	}
}

func (b bound) keywords(sign float64) (inclusive, exclusive *float64) {
	switch {
	case math.IsInf(b.value, 0):
		return nil, nil
	case b.exclusive:
		return nil, new(sign * b.value)
	}
	return new(sign * b.value), nil
}

func (s span) keywords() (least, most *int) {
	if s.min > 0 {
		least = &s.min
	}
	if s.max < math.MaxInt32 {
		most = &s.max
	}
	return least, most
}

func (t *translator) list(nodes []*node) (schemas []*library.Schema) {
	for _, n := range nodes {
		schemas = append(schemas, t.translate(n))
	}
	return schemas
}

func (t *translator) members(nodes map[string]*node) map[string]*library.Schema {
	schemas := make(map[string]*library.Schema, len(nodes))
	for name, n := range nodes {
		schemas[name] = t.translate(n)
	}
	return schemas
}
