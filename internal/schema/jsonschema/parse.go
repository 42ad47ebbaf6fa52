package jsonschema

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/internal/schema/jsontree"
)

// maxExpandedBytes bounds the paths, base URIs and compiled patterns of a schema and its references. They can be
// thousands of times larger than the text, because every subschema repeats the names above it.
const maxExpandedBytes = 128 << 20

// Parse parses a schema. references holds the texts of other schemas under the names by which $ref refers to them.
func Parse(text string, references map[string]string) (*Schema, error) {
	tree, err := jsontree.Parse(text)
	if err != nil {
		return nil, err
	}
	p := &parser{
		references: references, located: map[string]location{}, nodes: map[nodeKey]*node{}, paths: map[string]bool{},
		dynamicAnchors: map[string]map[string]location{}, scopes: map[string]*dynamicScope{},
	}
	root, err := p.addDocument("", text, &url.URL{Scheme: "registry", Path: "/"})
	if err != nil {
		return nil, err
	}
	root.scope = newDynamicScope()
	s := &Schema{tree: tree, references: references, root: p.node(root)}
	for len(p.unresolved) > 0 && p.err == nil { // Resolve references in a loop instead of recursively, so that a long chain does not deepen the stack.
		next := p.unresolved[0]
		p.unresolved = p.unresolved[1:]
		next()
	}
	s.subschemas, s.hasDefaults = len(p.paths), p.hasDefaults
	return s, p.err
}

type parser struct {
	references  map[string]string
	located     map[string]location // Keyed by absolute URI, which comes from $id, $anchor or the name of a reference.
	nodes       map[nodeKey]*node
	paths       map[string]bool // The paths in nodes.
	hasDefaults bool
	unresolved  []func()
	expanded    int   // The bytes that count against maxExpandedBytes.
	err         error // The first error.

	dynamicAnchors map[string]map[string]location // Keyed by base URI and name.
	scopes         map[string]*dynamicScope
}

type nodeKey struct {
	path  string
	scope *dynamicScope
}

// location is a value in one of the documents.
type location struct {
	value any
	exact any // The value with the digits of its numbers, if the document has defaults.
	scope *dynamicScope
	path  string // The name of the document, "#" and a JSON pointer.
	base  *url.URL
	// isLegacy means that the document declares draft 7 or earlier, in which keywords beside $ref have no effect.
	isLegacy bool
}

func memberOf(container any, key string) (value any, ok bool) {
	switch v := container.(type) {
	case map[string]any:
		value, ok = v[key]
	case []any:
		i, err := strconv.Atoi(key)
		if ok = err == nil && i >= 0 && i < len(v); ok {
			value = v[i]
		}
	}
	return value, ok
}

func (l location) get(key string) (_ location, ok bool) {
	l.value, ok = memberOf(l.value, key)
	l.exact, _ = memberOf(l.exact, key)
	l.path += "/" + strings.NewReplacer("~", "~0", "/", "~1").Replace(key)
	return l.withOwnBase(), ok
}

func (l location) text(key string) string {
	object, _ := l.value.(map[string]any)
	text, _ := object[key].(string)
	return text
}

func (l location) id() string {
	if l.isLegacy {
		return cmp.Or(l.text("$id"), l.text("id"))
	}
	return l.text("$id")
}

func (l location) withOwnBase() location {
	if id, err := url.Parse(l.id()); err == nil && l.id() != "" {
		l.base = withFragment(l.base.ResolveReference(id), "")
	}
	return l
}

func withFragment(u *url.URL, fragment string) *url.URL {
	c := *u
	c.Fragment, c.RawFragment = fragment, ""
	return &c
}

func (p *parser) fail(at location, format string, args ...any) {
	if p.err == nil {
		p.err = fmt.Errorf("%s: %s", at.path, fmt.Sprintf(format, args...))
	}
}

// charge counts bytes against maxExpandedBytes, and reports whether parsing may continue.
func (p *parser) charge(bytes int) bool {
	if p.expanded += bytes; p.expanded > maxExpandedBytes && p.err == nil {
		p.err = fmt.Errorf("the schema needs more than %d bytes of memory: shorten its property names, IDs or patterns, or use fewer dynamic anchors", maxExpandedBytes)
	}
	return p.err == nil
}

// pattern compiles a regular expression if the memory limit allows it.
func (p *parser) pattern(text string) *pattern {
	const instructionBytes = 40
	if p.err == nil {
		if tree, err := syntax.Parse(text, syntax.Perl); err == nil {
			if instructions, runes := sizeOf(tree); p.charge(instructions*instructionBytes + runes*utf8.UTFMax) {
				compiled := newPattern(text)
				compiled.instructions = instructions
				return compiled
			}
		}
	}
	return &pattern{text: text}
}

// sizeOf estimates the size of a compiled regular expression, in which a repetition such as a{1000} is unrolled.
func sizeOf(re *syntax.Regexp) (instructions, runes int) {
	instructions, runes = 1, len(re.Rune)
	if re.Op == syntax.OpLiteral {
		instructions = runes
	}
	for _, sub := range re.Sub {
		i, r := sizeOf(sub)
		instructions, runes = instructions+i, runes+r
	}
	if re.Op == syntax.OpRepeat {
		instructions *= max(re.Min, re.Max, 1)
	}
	return instructions, runes
}

func (p *parser) addDocument(name, text string, address *url.URL) (location, error) {
	l := location{path: name + "#", base: address}
	if err := json.Unmarshal([]byte(text), &l.value); err != nil {
		return l, err
	}
	if strings.Contains(text, `"default"`) {
		d := json.NewDecoder(strings.NewReader(text))
		d.UseNumber()
		p.hasDefaults = d.Decode(&l.exact) == nil
	}
	l.isLegacy = strings.Contains(l.text("$schema"), "/draft-0")
	l = l.withOwnBase()
	p.located[address.String()], p.located[l.base.String()] = l, l
	p.index(l)
	return l, p.err
}

// index records the subschemas that have an $id or an anchor.
func (p *parser) index(l location) {
	var keys []string
	switch v := l.value.(type) {
	case map[string]any:
		keys = slices.Sorted(maps.Keys(v))
	case []any:
		for i := range v {
			keys = append(keys, strconv.Itoa(i))
		}
	}
	_, legacyAnchor, _ := strings.Cut(l.id(), "#")
	if _, known := p.located[l.base.String()]; !known {
		p.located[l.base.String()] = l
	}
	for _, anchor := range []string{legacyAnchor, l.text("$anchor"), l.text("$dynamicAnchor")} {
		if anchor != "" {
			p.located[withFragment(l.base, anchor).String()] = l
		}
	}
	p.indexDynamicAnchors(l)
	inherited := len(l.path) + len(l.base.String())
	for _, key := range keys {
		if !p.charge(inherited + len(key)) {
			return
		}
		if child, _ := l.get(key); typeOf(child.value)&(objectType|arrayType) != 0 {
			p.index(child)
		}
	}
}

func (p *parser) resolve(from location, ref string) (location, bool) {
	relative, err := url.Parse(ref)
	if err != nil {
		return from, false
	}
	target := from.base.ResolveReference(relative)
	document := withFragment(target, "")
	l, ok := p.located[document.String()]
	if !ok {
		l, ok = p.loadReference(from, document)
	}
	if relative.Fragment == "" || !ok {
		return l, ok
	}
	pointer, isPointer := strings.CutPrefix(relative.Fragment, "/")
	if !isPointer {
		l, ok = p.located[withFragment(l.base, relative.Fragment).String()]
		return l, ok
	}
	for step := range strings.SplitSeq(pointer, "/") {
		if l, ok = l.get(strings.NewReplacer("~1", "/", "~0", "~").Replace(step)); !ok {
			break
		}
	}
	return l, ok
}

func (p *parser) loadReference(from location, document *url.URL) (location, bool) {
	for _, name := range slices.Sorted(maps.Keys(p.references)) {
		if relative, err := url.Parse(name); err == nil && withFragment(from.base.ResolveReference(relative), "").String() == document.String() {
			l, err := p.addDocument(name, p.references[name], document)
			return l, err == nil
		}
	}
	// Validators bundle the meta-schemas. A value that must be a schema is only checked to be an object or a boolean.
	metaSchema := location{value: map[string]any{"type": []any{"object", "boolean"}}, path: "meta-schema#", base: document}
	return metaSchema, document.Host == "json-schema.org"
}

// follow queues the resolution of the reference in a keyword of n, and reports whether n has that keyword.
func (p *parser) follow(n *node, l location, keyword string) bool {
	ref := l.text(keyword)
	if ref == "" {
		return false
	}
	p.unresolved = append(p.unresolved, func() {
		switch target, ok := p.resolve(l, ref); {
		case !ok:
			p.fail(l, "%q is not in the schema, and the schema has no reference to it", ref)
		case n.ref == nil:
			n.ref = p.node(p.dynamicTarget(l, keyword, target))
		default:
			n.allOf = append(n.allOf, p.node(p.dynamicTarget(l, keyword, target)))
		}
	})
	return true
}

func (p *parser) node(l location) *node {
	l.scope = p.enter(l)
	key := nodeKey{l.path, l.scope}
	if n := p.nodes[key]; n != nil {
		return n
	}
	n := newNode(allTypes)
	// The number of dynamic scopes can be exponential, so each further copy of a subschema counts against the limit.
	if p.err != nil || p.paths[l.path] && !p.charge(nodeBytes+len(l.path)+copyBytesPerByte*len(keyOf(l.value))) {
		return n
	}
	p.nodes[key], p.paths[l.path] = n, true
	switch v := l.value.(type) {
	case bool:
		if !v {
			n.types = 0
		}
	case map[string]any:
		n.defaultValue, n.hasDefault = memberOf(l.exact, "default")
		if hasRef := p.follow(n, l, "$ref"); !l.isLegacy {
			p.follow(n, l, "$dynamicRef")
			p.follow(n, l, "$recursiveRef")
		} else if hasRef {
			break
		}
		k := keywords{p, l, v}
		k.readValues(n)
		k.readApplicators(n)
		k.readArrays(n)
		k.readObjects(n)
	default:
		p.fail(l, "a schema must be an object or a boolean")
	}
	return n
}
