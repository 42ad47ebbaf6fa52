package jsonschema

import (
	"maps"
	"slices"
)

// A lenient comparison assumes that the writer writes no property that its schema does not describe, and that it
// writes each value for one alternative of an anyOf. A valueSet leaves out the subschemas that apply to only some of its
// values, but those describe properties too.

// suspendLeniency makes the comparison strict until the returned function is called.
func (c *comparison) suspendLeniency() (resume func()) {
	was := c.lenient
	c.lenient = false
	return func() { c.lenient = was }
}

// strictlyIncludes is like includes, for a schema b that does not describe what the writer writes.
func (c *comparison) strictlyIncludes(a, b *node) bool {
	defer c.suspendLeniency()()
	return c.includes(a, b)
}

// describing returns all of the writer's subschemas that can apply to a value in w. A strict comparison needs none.
func (c *comparison) describing(w valueSet) []*node {
	if !c.lenient {
		return nil
	}
	return w.applicable()
}

func (s valueSet) applicable() []*node {
	return closure(slices.Concat(s.nodes, s.possible), func(n *node) []*node {
		next := append([]*node{n.ref, n.then, n.otherwise}, n.allOf...)
		for _, name := range slices.Sorted(maps.Keys(n.dependentSchemas)) {
			next = append(next, n.dependentSchemas[name])
		}
		for _, branches := range [][]*node{n.anyOf, n.oneOf} {
			if isChosen := s.has(func(n *node) bool { return slices.Contains(branches, n) }); !isChosen {
				next = append(next, branches...)
			}
		}
		return next
	})
}

// describes reports whether one of the nodes names a property, or has a schema for it that allows only some values.
func (c *comparison) describes(nodes []*node, name string) bool {
	return slices.ContainsFunc(nodes, func(n *node) bool {
		certain, possible := n.schemasOf(name)
		return n.properties[name] != nil || slices.Contains(n.required, name) ||
			slices.ContainsFunc(slices.Concat(certain, possible, []*node{n.unevaluatedProperties}), func(schema *node) bool {
				return schema != nil && schema.types != 0 && !c.includes(schema, nil)
			})
	})
}

// listsContainers reports whether the enum of n has objects or arrays, whose members no subschema describes.
func listsContainers(n *node) bool {
	return slices.ContainsFunc(n.enum, func(value any) bool { return typeOf(value)&(objectType|arrayType) != 0 })
}
