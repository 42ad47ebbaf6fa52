package jsonschema

import (
	"encoding/json"
	"maps"
	"slices"
	"unicode/utf8"
)

// valueSet is the set of JSON values that every schema in nodes accepts. It contains all values that a writer can
// write, and possibly more.
type valueSet struct {
	types    typeSet
	nodes    []*node
	choices  []choice // The nodes' anyOf and oneOf keywords whose branches have not been examined yet.
	excluded []*node  // Schemas that reject every value in the set.
	possible []*node  // Further schemas that apply to some of the values. Only a lenient comparison tracks them.
	// isLiteral means that the set was made from one value of an enum.
	isLiteral bool
}

type choice struct {
	branches  []*node
	exclusive bool
}

func valuesOf(nodes ...*node) valueSet { return valueSet{types: allTypes}.and(nodes...) }

// and returns the values of s that the nodes accept.
func (s valueSet) and(nodes ...*node) valueSet {
	s.nodes, s.choices, s.excluded = slices.Clip(s.nodes), slices.Clip(s.choices), slices.Clip(s.excluded)
	for pending := slices.Clone(nodes); len(pending) > 0; pending = pending[1:] {
		n := pending[0]
		if n == nil || slices.Contains(s.nodes, n) {
			continue
		}
		s.types, s.nodes, pending = s.types&n.types, append(s.nodes, n), append(append(pending, n.ref), n.allOf...)
		if n.enum != nil {
			var listed typeSet
			for _, value := range n.enum {
				listed |= typeOf(value)
			}
			s.types &= listed
		}
		for _, c := range []choice{{n.anyOf, false}, {n.oneOf, true}} {
			if c.branches != nil {
				s.choices = append(s.choices, c)
			}
		}
		if n.not != nil {
			s.excluded = append(s.excluded, n.not)
		}
	}
	return s
}

// branch returns the values that take one branch of a choice. It forgets the other choices, because trying all their
// combinations would take exponential time.
func (s valueSet) branch(c choice, i int) valueSet {
	s.choices = nil
	if c.exclusive {
		s.excluded = slices.Concat(s.excluded, c.branches[:i], c.branches[i+1:])
	}
	return s.and(c.branches[i])
}

func (s valueSet) has(f func(*node) bool) bool { return slices.ContainsFunc(s.nodes, f) }

// enum returns the values of the set, if they are listed.
func (s valueSet) enum() (values []any, listed bool) {
	for _, n := range s.nodes {
		switch {
		case n.enum == nil:
		case !listed:
			values, listed = slices.DeleteFunc(slices.Clone(n.enum), func(v any) bool { return typeOf(v)&s.types == 0 }), true
		default:
			allowed := keysOf(n.enum)
			values = slices.DeleteFunc(values, func(v any) bool { return !allowed[keyOf(v)] })
		}
	}
	switch {
	case listed:
	case s.types == nullType:
		return []any{nil}, true
	case s.types == booleanType:
		return []any{false, true}, true
	}
	return values, listed
}

// keyOf returns a text that is the same for equal JSON values.
func keyOf(value any) string {
	text, _ := json.Marshal(value) // The value was decoded from JSON.
	return string(text)
}

func keysOf(values []any) map[string]bool {
	keys := make(map[string]bool, len(values))
	for _, value := range values {
		keys[keyOf(value)] = true
	}
	return keys
}

// literal returns a node that accepts only value. It sets every keyword that applies to the value's type.
func literal(value any) *node {
	n := newNode(typeOf(value))
	n.enum = []any{value}
	switch v := value.(type) {
	case float64:
		n.lower, n.upper, n.multipleOf = bound{value: v}, bound{value: -v}, max(v, -v)
	case string:
		n.length = span{utf8.RuneCountInString(v), utf8.RuneCountInString(v)}
	case []any:
		n.itemCount, n.items, n.uniqueItems = span{len(v), len(v)}, newNode(0), len(keysOf(v)) == len(v)
		for _, item := range v {
			n.prefixItems = append(n.prefixItems, literal(item))
		}
	case map[string]any:
		n.propertyCount, n.additionalProperties, n.properties, n.required = span{len(v), len(v)}, newNode(0), map[string]*node{}, slices.Sorted(maps.Keys(v))
		for name, member := range v {
			n.properties[name] = literal(member)
		}
	}
	return n
}

// limits returns a node with the strictest bounds and counts of the set.
func (s valueSet) limits() *node {
	l := newNode(s.types)
	for _, n := range s.nodes {
		l.lower, l.upper, l.length = l.lower.and(n.lower), l.upper.and(n.upper), l.length.and(n.length)
		l.itemCount, l.propertyCount = l.itemCount.and(n.itemCount), l.propertyCount.and(n.propertyCount)
		l.uniqueItems = l.uniqueItems || n.uniqueItems
	}
	return l
}

func (s valueSet) requires(name string) bool {
	return s.has(func(n *node) bool { return slices.Contains(n.required, name) })
}

func (s valueSet) declares(name string) bool {
	return s.has(func(n *node) bool { return n.properties[name] != nil })
}

func (s valueSet) declared() (names []string) {
	for _, n := range s.nodes {
		names = slices.AppendSeq(names, maps.Keys(n.properties))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// property returns the values that a property can have.
func (s valueSet) property(name string) valueSet { return valuesOf(propertySchemas(s.nodes, name)...) }

func propertySchemas(nodes []*node, name string) (schemas []*node) {
	for _, n := range nodes {
		certain, _ := n.schemasOf(name)
		schemas = append(schemas, certain...)
	}
	return schemas
}

func (s valueSet) withPossible(nodes []*node) valueSet {
	s.possible = nodes
	return s
}

// schemasOf returns the schemas that certainly apply to a property, and those that possibly apply because Go cannot
// evaluate their pattern.
func (n *node) schemasOf(name string) (certain, possible []*node) {
	if declared := n.properties[name]; declared != nil {
		certain = append(certain, declared)
	}
	for _, p := range n.patternProperties {
		if p.compiled == nil {
			possible = append(possible, p.schema)
		} else if p.matches(name) {
			certain = append(certain, p.schema)
		}
	}
	switch {
	case certain != nil || n.additionalProperties == nil:
	case possible == nil:
		certain = append(certain, n.additionalProperties)
	default:
		possible = append(possible, n.additionalProperties)
	}
	return certain, possible
}

// item returns the values that an array can have at an index.
func (s valueSet) item(i int) valueSet { return valuesOf(itemSchemas(s.nodes, i)...) }

func itemSchemas(nodes []*node, i int) (schemas []*node) {
	for _, n := range nodes {
		if schema := n.item(i); schema != nil {
			schemas = append(schemas, schema)
		}
	}
	return schemas
}

func (n *node) item(i int) *node {
	if i < len(n.prefixItems) {
		return n.prefixItems[i]
	}
	return n.items
}
