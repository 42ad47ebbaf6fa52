package jsonschema

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The target of $dynamicRef and $recursiveRef depends on the schema resources through which evaluation has passed. The
// parser therefore builds a subschema once for each dynamic scope in which it can be reached. Validation and comparison
// then see only static references.

const (
	// recursiveAnchor stands for "$recursiveAnchor": true. No $dynamicAnchor may have this name.
	recursiveAnchor = "#"
	// nodeBytes estimates the memory of a node without its keywords' values, and anchorBytes that of an anchor in a scope.
	nodeBytes   = 1024
	anchorBytes = 256
	// copyBytesPerByte estimates the memory of the values from their text.
	copyBytesPerByte = 8
)

// dynamicScope has the outermost definition of each dynamic anchor.
type dynamicScope struct {
	anchors map[string]location
	entered map[string]*dynamicScope // Caches the results of parser.enter by base URI.
}

func newDynamicScope() *dynamicScope {
	return &dynamicScope{map[string]location{}, map[string]*dynamicScope{}}
}

// indexDynamicAnchors records the dynamic anchors of a subschema under its resource.
func (p *parser) indexDynamicAnchors(l location) {
	add := func(name string) {
		base := l.base.String()
		if p.dynamicAnchors[base] == nil {
			p.dynamicAnchors[base] = map[string]location{}
		}
		p.dynamicAnchors[base][name] = l
	}
	if name := l.text("$dynamicAnchor"); name != "" {
		add(name)
	}
	if object, _ := l.value.(map[string]any); object["$recursiveAnchor"] == true && p.located[l.base.String()].path == l.path {
		add(recursiveAnchor)
	}
}

// enter returns the scope of l with the anchors that its resource adds. Equal scopes are the same pointer.
func (p *parser) enter(l location) *dynamicScope {
	if len(p.dynamicAnchors) == 0 {
		return l.scope
	}
	base := l.base.String()
	if known := l.scope.entered[base]; known != nil {
		return known
	}
	own := p.dynamicAnchors[base]
	if len(own) == 0 || !p.charge(anchorBytes*(len(own)+len(l.scope.anchors))) {
		return l.scope
	}
	scope := newDynamicScope()
	maps.Copy(scope.anchors, own)
	maps.Copy(scope.anchors, l.scope.anchors)
	var key []byte
	for _, name := range slices.Sorted(maps.Keys(scope.anchors)) {
		key = fmt.Appendf(key, "%q%q", name, scope.anchors[name].path)
	}
	if p.charge(len(key)); p.scopes[string(key)] == nil {
		p.scopes[string(key)] = scope
	}
	l.scope.entered[base] = p.scopes[string(key)]
	return l.scope.entered[base]
}

// dynamicTarget returns the target of the reference in a keyword of from, given the target that it would have as $ref.
// A reference is dynamic only if that target has the anchor itself.
func (p *parser) dynamicTarget(from location, keyword string, target location) location {
	_, name, _ := strings.Cut(from.text(keyword), "#")
	if keyword == "$recursiveRef" {
		name = recursiveAnchor
	}
	if outermost, ok := from.scope.anchors[name]; ok && keyword != "$ref" && p.dynamicAnchors[target.base.String()][name].path == target.path {
		target = outermost
	}
	target.scope = from.scope
	return target
}
