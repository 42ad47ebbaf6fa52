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
	p := &parser{references: references, located: map[string]location{}, nodes: map[string]*node{}}
	root, err := p.addDocument("", text, &url.URL{Scheme: "registry", Path: "/"})
	if err != nil {
		return nil, err
	}
	s := &Schema{tree: tree, references: references, root: p.node(root)}
	for len(p.unresolved) > 0 && p.err == nil { // Resolve references in a loop instead of recursively, so that a long chain does not deepen the stack.
		next := p.unresolved[0]
		p.unresolved = p.unresolved[1:]
		next()
	}
	s.subschemas = len(p.nodes)
	return s, p.err
}

type parser struct {
	references map[string]string
	located    map[string]location // Keyed by absolute URI, which comes from $id, $anchor or the name of a reference.
	nodes      map[string]*node    // Keyed by location.path.
	unresolved []func()
	expanded   int   // The bytes that count against maxExpandedBytes.
	err        error // The first error.
}

// location is a value in one of the documents.
type location struct {
	value any
	path  string // The name of the document, "#" and a JSON pointer.
	base  *url.URL
	// isLegacy means that the document declares draft 7 or earlier, in which keywords beside $ref have no effect.
	isLegacy bool
}

func (l location) get(key string) (location, bool) {
	var ok bool
	switch v := l.value.(type) {
	case map[string]any:
		l.value, ok = v[key]
	case []any:
		i, err := strconv.Atoi(key)
		if ok = err == nil && i >= 0 && i < len(v); ok {
			l.value = v[i]
		}
	}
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
		p.err = fmt.Errorf("the schema needs more than %d bytes of memory: shorten its property names, IDs or patterns", maxExpandedBytes)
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

func (p *parser) node(l location) *node {
	if n := p.nodes[l.path]; n != nil {
		return n
	}
	n := newNode(allTypes)
	p.nodes[l.path] = n
	switch v := l.value.(type) {
	case bool:
		if !v {
			n.types = 0
		}
	case map[string]any:
		// Dynamic references are resolved like $ref, which is exact unless another schema extends their target.
		if ref := cmp.Or(l.text("$ref"), l.text("$dynamicRef"), l.text("$recursiveRef")); ref != "" {
			p.unresolved = append(p.unresolved, func() {
				if target, ok := p.resolve(l, ref); ok {
					n.ref = p.node(target)
				} else {
					p.fail(l, "%q is not in the schema, and the schema has no reference to it", ref)
				}
			})
			if l.isLegacy {
				break
			}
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
