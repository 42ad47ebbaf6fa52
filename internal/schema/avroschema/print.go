package avroschema

import (
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/schema/jsontree"
)

// Canonical returns the schema as Schema.toString prints it in Java. Unlike the specification's Parsing Canonical
// Form, it keeps documentation, defaults and properties. Referenced types appear by name.
func (s *Schema) Canonical() string { return (&printer{}).format(s) }

// Normalized is like Canonical, and also sorts properties and aliases.
func (s *Schema) Normalized() string { return (&printer{normalize: true}).format(s) }

// Resolved is like Canonical, but includes the definitions of referenced types.
func (s *Schema) Resolved() string { return (&printer{resolve: true}).format(s) }

// ResolvedNormalized is like Normalized, but includes the definitions of referenced types.
func (s *Schema) ResolvedNormalized() string {
	return (&printer{resolve: true, normalize: true}).format(s)
}

type printer struct {
	normalize, resolve bool
	printed            map[name]bool
}

func (p *printer) format(s *Schema) string {
	p.printed = map[name]bool{}
	return jsontree.Format(p.tree(s, ""))
}

func (p *printer) tree(s *Schema, space string) any {
	o := jsontree.Object{}.With("type", s.kind)
	switch {
	case s.isNamed() && (p.printed[s.name] || s.referenced && !p.resolve):
		return s.name.relativeTo(space)
	case s.isNamed():
		return p.definition(s, space)
	case s.kind == "union":
		branches := make([]any, len(s.branches))
		for i, branch := range s.branches {
			branches[i] = p.tree(branch, space)
		}
		return branches
	case s.element != nil:
		o = o.With(elementKey(s.kind), p.tree(s.element, space))
	case len(s.properties) == 0:
		return s.kind
	}
	return p.withProperties(o, s.properties)
}

func (n name) relativeTo(space string) string {
	if n.space != space || isPrimitive(n.simple) || slices.Contains([]string{"record", "enum", "fixed", "array", "map", "union"}, n.simple) {
		return n.String()
	}
	return n.simple
}

func (p *printer) definition(s *Schema, space string) jsontree.Object {
	p.printed[s.name] = true
	o := jsontree.Object{}.With("type", s.kind).With("name", s.name.simple)
	if s.isError {
		o[0].Value = "error"
	}
	if s.name.space != space {
		o = o.With("namespace", s.name.space)
	}
	o = withText(o, "doc", s.doc)
	switch s.kind {
	case "enum":
		o = withText(o.With("symbols", list(s.symbols)), "default", s.fallback)
	case "fixed":
		o = o.With("size", json.Number(strconv.Itoa(s.size)))
	default:
		fields := make([]any, len(s.fields))
		for i := range s.fields {
			fields[i] = p.field(&s.fields[i], s.name.space)
		}
		o = o.With("fields", fields)
	}
	var aliases []string
	for _, alias := range s.aliases {
		if alias.space == "" && s.name.space != "" {
			aliases = append(aliases, "."+alias.simple)
		} else {
			aliases = append(aliases, alias.relativeTo(s.name.space))
		}
	}
	return p.withAliases(p.withProperties(o, s.properties), aliases)
}

func (p *printer) field(f *field, space string) jsontree.Object {
	o := withText(jsontree.Object{}.With("name", f.name).With("type", p.tree(f.schema, space)), "doc", f.doc)
	if f.hasDefault {
		o = o.With("default", p.value(f.value))
	}
	if f.order != "ascending" {
		o = o.With("order", f.order)
	}
	return p.withProperties(p.withAliases(o, f.aliases), f.properties)
}

func (p *printer) withProperties(o, properties jsontree.Object) jsontree.Object {
	return append(o, p.value(properties).(jsontree.Object)...)
}

func (p *printer) withAliases(o jsontree.Object, aliases []string) jsontree.Object {
	if len(aliases) == 0 {
		return o
	}
	if p.normalize {
		aliases = slices.Compact(slices.Sorted(slices.Values(aliases)))
	}
	return o.With("aliases", list(aliases))
}

func (p *printer) value(v any) any {
	if p.normalize {
		v = jsontree.Sorted(v)
	}
	return withJavaNumbers(v)
}

func withJavaNumbers(value any) any {
	switch v := value.(type) {
	case json.Number:
		return javaNumber(v)
	case []any:
		items := make([]any, len(v))
		for i := range v {
			items[i] = withJavaNumbers(v[i])
		}
		return items
	case jsontree.Object:
		object := make(jsontree.Object, len(v))
		for i, m := range v {
			object[i] = jsontree.Member{Name: m.Name, Value: withJavaNumbers(m.Value)}
		}
		return object
	}
	return value
}

// javaNumber spells a number with a fraction or an exponent as Double.toString does.
func javaNumber(n json.Number) json.Number {
	f, err := n.Float64()
	if err != nil || !strings.ContainsAny(string(n), ".eE") {
		return n
	}
	digits, suffix := strconv.FormatFloat(f, 'f', -1, 64), ""
	if size := math.Abs(f); size != 0 && (size < 1e-3 || size >= 1e7) {
		digits, suffix, _ = strings.Cut(strconv.FormatFloat(f, 'E', -1, 64), "E")
		exponent, _ := strconv.Atoi(suffix)
		suffix = "E" + strconv.Itoa(exponent)
	}
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	return json.Number(digits + suffix)
}

func withText(o jsontree.Object, key string, text *string) jsontree.Object {
	if text == nil {
		return o
	}
	return o.With(key, *text)
}

func list(texts []string) []any {
	items := make([]any, len(texts))
	for i, text := range texts {
		items[i] = text
	}
	return items
}
