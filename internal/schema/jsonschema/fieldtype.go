package jsonschema

import (
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/schema/fieldtype"
)

// maxTypeSteps bounds the search for a field's type, because subschemas may refer to each other.
const maxTypeSteps = 10_000

// anyField is the set of a subschema that says nothing about a field.
const anyField = fieldtype.Absent | fieldtype.Null | fieldtype.Boolean | fieldtype.Integer | fieldtype.Fraction |
	fieldtype.Text | fieldtype.Timestamp | fieldtype.Object | fieldtype.List

// FieldType is a [fieldtype.Lookup]. It ignores conditions and negations, so the set may be larger than what is valid.
func (s *Schema) FieldType(names ...string) fieldtype.Set {
	search := typeSearch{steps: maxTypeSteps}
	switch set := search.in(s.root, names); {
	case set|fieldtype.Absent == anyField:
		return set & fieldtype.Untyped
	case set == fieldtype.Absent:
		return 0
	case set.Has(fieldtype.Text):
		return set &^ fieldtype.Timestamp
	default:
		return set
	}
}

type typeSearch struct{ steps int }

func (t *typeSearch) in(n *node, names []string) fieldtype.Set {
	t.steps--
	if n == nil || t.steps < 0 {
		return anyField
	}
	set := t.byOwnKeywords(n, names) & t.in(n.ref, names)
	for _, part := range n.allOf {
		set &= t.in(part, names)
	}
	for _, alternatives := range [][]*node{n.anyOf, n.oneOf} {
		var either fieldtype.Set
		for _, alternative := range alternatives {
			either |= t.in(alternative, names)
		}
		if len(alternatives) > 0 {
			set &= either
		}
	}
	return set
}

func (t *typeSearch) byOwnKeywords(n *node, names []string) fieldtype.Set {
	if len(names) == 0 {
		return n.fieldType() | fieldtype.Absent
	}
	if n.types&objectType == 0 {
		return 0
	}
	property, isDeclared := n.properties[names[0]]
	if !isDeclared {
		property = n.additionalProperties
		if at := slices.IndexFunc(n.patternProperties, func(p patternProperty) bool { return p.matches(names[0]) }); at >= 0 {
			property = n.patternProperties[at].schema
		}
	}
	set := t.in(property, names[1:])
	if len(names) == 1 && slices.Contains(n.required, names[0]) {
		set &^= fieldtype.Absent
	}
	return set
}

func (n *node) fieldType() (set fieldtype.Set) {
	types := n.types
	if n.enum != nil {
		var listed typeSet
		for _, value := range n.enum {
			listed |= typeOf(value)
		}
		types &= listed
	}
	for jsonType, kinds := range map[typeSet]fieldtype.Set{
		nullType: fieldtype.Null, booleanType: fieldtype.Boolean, objectType: fieldtype.Object, arrayType: fieldtype.List,
		stringType: fieldtype.Text | fieldtype.Timestamp, integerType: fieldtype.Integer, fractionType: fieldtype.Fraction,
	} {
		if types&jsonType != 0 {
			set |= kinds
		}
	}
	if n.format == "date-time" {
		set &^= fieldtype.Text
	}
	return set
}

// fieldError is the text of a violation, and its place.
type fieldError struct{ text, field string }

func (e *fieldError) Error() string { return e.text }

// Field implements [fieldtype.Error].
func (e *fieldError) Field() string { return e.field }

func (f *violation) field() string {
	var names []string
	for _, m := range slices.Backward(f.path) {
		names = append(names, m.String())
	}
	return strings.Join(names, ".")
}
