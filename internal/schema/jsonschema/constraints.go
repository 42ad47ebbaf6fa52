package jsonschema

import (
	"maps"
	"math"
	"math/big"
	"slices"
	"strconv"
)

// ownKeywords compares the keywords of r other than $ref, allOf, anyOf and oneOf.
func (c *comparison) ownKeywords(r *node, w valueSet) (problems []problem) {
	if extra := w.types &^ r.types; extra != 0 {
		if r.types == 0 {
			return problemf("NOT_ALLOWED", "the reader allows no value here, and the writer does")
		}
		return problemf("TYPE_NARROWED", "the writer allows %v, and the reader only %v", w.types.names(), r.types.names())
	}
	if slices.ContainsFunc(c.describing(w), listsContainers) {
		defer c.suspendLeniency()()
	}
	problems = compareEnums(r, w)
	limits := w.limits()
	if w.types&numberTypes != 0 {
		problems = append(problems, compareNumbers(r, w, limits)...)
	}
	if w.types&stringType != 0 {
		problems = append(problems, compareStrings(r, w, limits)...)
	}
	if w.types&arrayType != 0 {
		problems = append(problems, c.arrays(r, w, limits)...)
	}
	if w.types&objectType != 0 {
		problems = slices.Concat(problems, c.properties(r, w), c.otherProperties(r, w), c.objects(r, w, limits))
	}
	if r.not != nil && !c.excludes(r.not, w) {
		problems = append(problems, problemf("NOT_TYPE_EXTENDED", `the reader's "not" may reject values of the writer`)...)
	}
	if r.condition != nil && !c.conditionHolds(r, w) {
		problems = append(problems, problemf("CONDITION_CHANGED", `the reader's "if" may reject values of the writer`)...)
	}
	return problems
}

func (c *comparison) conditionHolds(r *node, w valueSet) bool {
	return w.has(func(n *node) bool {
		return n.condition != nil && c.strictlyIncludes(n.condition, r.condition) && c.strictlyIncludes(r.condition, n.condition) &&
			c.includesWithin(w, r.then, n.then) && c.includesWithin(w, r.otherwise, n.otherwise)
	}) || len(c.covers(r.then, w.and(r.condition))) == 0 && len(c.covers(r.otherwise, w)) == 0
}

// includesWithin reports whether a accepts the values of w that the writer's conditional subschema b accepts.
func (c *comparison) includesWithin(w valueSet, a, b *node) bool {
	return c.strictlyIncludes(a, b) || c.lenient && len(c.covers(a, w.and(b))) == 0
}

func compareEnums(r *node, w valueSet) []problem {
	if r.enum == nil {
		return nil
	}
	values, listed := w.enum()
	if !listed {
		return problemf("ENUM_ADDED", "the reader lists the allowed values, and the writer does not")
	}
	allowed := keysOf(r.enum)
	for _, value := range values {
		if !allowed[keyOf(value)] {
			return problemf("ENUM_ARRAY_NARROWED", "the reader does not allow %s", keyOf(value))
		}
	}
	return nil
}

func compareNumbers(r *node, w valueSet, limits *node) (problems []problem) {
	isInteger := w.types&fractionType == 0
	implies := func(b, other bound) bool {
		if isInteger && b.exclusive {
			b = b.and(bound{value: math.Floor(b.value) + 1})
		}
		return b.implies(other)
	}
	if !implies(limits.lower, r.lower) {
		problems = problemf("MINIMUM_INCREASED", "the writer allows numbers below the reader's limit of %v", r.lower.value)
	}
	if !implies(limits.upper, r.upper) {
		problems = append(problems, problemf("MAXIMUM_DECREASED", "the writer allows numbers above the reader's limit of %v", -r.upper.value)...)
	}
	isZero := limits.lower.value == 0 && limits.upper.value == 0
	if r.multipleOf != 0 && !isZero && !(isInteger && isMultiple(1, r.multipleOf)) &&
		!w.has(func(n *node) bool { return n.multipleOf != 0 && isMultiple(n.multipleOf, r.multipleOf) }) {
		problems = append(problems, problemf("MULTIPLE_OF_CHANGED", "the writer allows numbers that are not multiples of %v", r.multipleOf)...)
	}
	return problems
}

// isMultiple divides the numbers as they were written, in decimal.
func isMultiple(n, factor float64) bool {
	a, _ := new(big.Rat).SetString(strconv.FormatFloat(n, 'g', -1, 64))
	b, _ := new(big.Rat).SetString(strconv.FormatFloat(factor, 'g', -1, 64))
	return a.Quo(a, b).IsInt()
}

func compareCounts(what string, r, w span) []problem {
	switch {
	case w.min < r.min:
		return problemf("MIN_"+what+"_INCREASED", "the reader needs at least %d, and the writer %d", r.min, w.min)
	case w.max > r.max:
		return problemf("MAX_"+what+"_DECREASED", "the reader allows at most %d, and the writer more", r.max)
	}
	return nil
}

func compareStrings(r *node, w valueSet, limits *node) []problem {
	problems := compareCounts("LENGTH", r.length, limits.length)
	if r.pattern == nil || w.has(func(n *node) bool { return n.pattern != nil && n.pattern.text == r.pattern.text }) {
		return problems
	}
	values, listed := w.enum()
	if !listed || slices.ContainsFunc(values, func(v any) bool { text, ok := v.(string); return ok && !r.pattern.matches(text) }) {
		problems = append(problems, problemf("PATTERN_CHANGED", "the writer's strings need not match %q", r.pattern.text)...)
	}
	return problems
}

func (c *comparison) arrays(r *node, w valueSet, limits *node) []problem {
	problems := compareCounts("ITEMS", r.itemCount, limits.itemCount)
	if r.uniqueItems && !limits.uniqueItems && limits.itemCount.max > 1 {
		problems = append(problems, problemf("UNIQUE_ITEMS_ADDED", "the reader needs unique items, and the writer does not")...)
	}
	prefix, describing := len(r.prefixItems), c.describing(w)
	for _, n := range slices.Concat(w.nodes, describing) {
		prefix = max(prefix, len(n.prefixItems))
	}
	for i := 0; i <= prefix && i < limits.itemCount.max; i++ { // The last index represents all items after the prefix.
		step := "/items"
		if i < prefix {
			step += "/" + strconv.Itoa(i)
		}
		problems = append(problems, c.child(step, r.item(i), w.item(i).withPossible(itemSchemas(describing, i)))...)
	}
	if r.contains != nil && !w.has(func(n *node) bool {
		return n.contains != nil && n.containsCount.within(r.containsCount) && c.includes(r.contains, n.contains) &&
			(r.containsCount.max == math.MaxInt32 || c.strictlyIncludes(n.contains, r.contains))
	}) {
		problems = append(problems, problemf("CONTAINS_CHANGED", `the writer's arrays need not satisfy the reader's "contains"`)...)
	}
	if r.unevaluatedItems != nil && !c.includes(r.unevaluatedItems, nil) && !w.has(func(n *node) bool {
		return n.unevaluatedItems != nil && c.includes(r.unevaluatedItems, n.unevaluatedItems) && evaluatesAllOf(r, n)
	}) {
		problems = append(problems, problemf("UNEVALUATED_ITEMS_NARROWED", "the writer allows items that the reader does not evaluate")...)
	}
	return problems
}

// properties compares the properties that either schema declares.
func (c *comparison) properties(r *node, w valueSet) (problems []problem) {
	names := slices.AppendSeq(w.declared(), maps.Keys(r.properties))
	describing := c.describing(w)
	for _, n := range describing {
		names = append(slices.AppendSeq(names, maps.Keys(n.properties)), n.required...)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		isNew := !w.declares(name) && !w.requires(name)
		certain, possible := r.schemasOf(name)
		if len(certain)+len(possible) == 0 || len(problems) >= maxProblems || c.lenient && !c.describes(describing, name) {
			continue
		}
		if possible != nil && w.has(func(n *node) bool {
			return c.hasSamePatterns(r, n) && n.properties[name] != nil && r.properties[name] != nil
		}) {
			possible = nil
		}
		for _, schema := range append(certain, possible...) {
			failed := c.child("/properties/"+name, schema, w.property(name).withPossible(propertySchemas(describing, name)))
			switch {
			case len(failed) == 0:
			case isNew && !c.lenient && len(w.property(name).nodes) == 0:
				failed = []problem{{"PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", "/properties/" + name, "the writer allows any value for this undeclared property; " +
					`set "additionalProperties": false in the writer's schema, or use compatibilityPolicy LENIENT`}}
			case r.properties[name] == nil && schema.types == 0:
				failed = []problem{{"PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL", "/properties/" + name, "the reader does not allow the property"}}
			}
			problems = append(problems, failed...)
		}
	}
	return problems
}

// hasSamePatterns reports whether, for each of r's patternProperties, the writer's node n has the same pattern with
// a schema that is at least as strict.
func (c *comparison) hasSamePatterns(r, n *node) bool {
	return !slices.ContainsFunc(r.patternProperties, func(p patternProperty) bool {
		return n.withPattern(p.text) == nil || !c.includes(p.schema, n.withPattern(p.text))
	})
}

func (n *node) withPattern(text string) *node {
	for _, p := range n.patternProperties {
		if p.text == text {
			return p.schema
		}
	}
	return nil
}

// otherProperties compares the properties that neither schema declares.
func (c *comparison) otherProperties(r *node, w valueSet) (problems []problem) {
	// holds reports whether one of the writer's nodes limits undeclared properties to values that schema accepts. It
	// ignores properties that match a pattern for which skip returns true.
	holds := func(schema *node, skip func(patternProperty) bool) bool {
		exceeds := func(written *node) bool { return written != nil && !c.includes(schema, written) }
		patternExceeds := func(n *node) bool {
			return slices.ContainsFunc(n.patternProperties, func(p patternProperty) bool { return !skip(p) && exceeds(p.schema) })
		}
		return c.includes(schema, nil) ||
			w.has(func(n *node) bool { return c.includes(schema, n.additionalProperties) && !patternExceeds(n) }) ||
			c.lenient && len(w.nodes) > 0 && !slices.ContainsFunc(c.describing(w), func(n *node) bool {
				return exceeds(n.additionalProperties) || exceeds(n.unevaluatedProperties) || patternExceeds(n)
			})
	}
	for _, p := range r.patternProperties {
		if !w.has(func(n *node) bool { return n.withPattern(p.text) != nil && c.includes(p.schema, n.withPattern(p.text)) }) &&
			!holds(p.schema, func(patternProperty) bool { return false }) {
			problems = append(problems, problemf("PATTERN_PROPERTIES_NARROWED", "the writer allows more for properties that match %q", p.text)...)
		}
	}
	if !holds(r.additionalProperties, func(p patternProperty) bool { return r.withPattern(p.text) != nil }) {
		problems = append(problems, problemf("ADDITIONAL_PROPERTIES_NARROWED", "the writer allows undeclared properties that the reader rejects")...)
	}
	if r.unevaluatedProperties != nil && !c.includes(r.unevaluatedProperties, nil) && !w.has(func(n *node) bool {
		rest := n.unevaluatedProperties
		if rest == nil {
			rest = n.additionalProperties
		}
		return rest != nil && c.includes(r.unevaluatedProperties, rest) && evaluatesAllOf(r, n)
	}) {
		problems = append(problems, problemf("UNEVALUATED_PROPERTIES_NARROWED", "the writer allows properties that the reader does not evaluate")...)
	}
	return problems
}

// evaluatesAllOf reports whether r, with the schemas that it applies, names every property and item that n does.
func evaluatesAllOf(r, n *node) bool {
	known := r.evaluated()
	return !slices.ContainsFunc(slices.Collect(maps.Keys(n.evaluated())), func(name string) bool { return !known[name] })
}

func (n *node) evaluated() map[string]bool {
	names := map[string]bool{}
	applied := func(n *node) []*node {
		return slices.AppendSeq(slices.Concat([]*node{n.ref, n.condition, n.then, n.otherwise}, n.allOf, n.anyOf, n.oneOf), maps.Values(n.dependentSchemas))
	}
	for _, next := range closure([]*node{n}, applied) {
		for name := range next.properties {
			names["property "+name] = true
		}
		for _, p := range next.patternProperties {
			names["pattern "+p.text] = true
		}
		for i := range next.prefixItems {
			names["item "+strconv.Itoa(i)] = true
		}
	}
	return names
}

func (c *comparison) objects(r *node, w valueSet, limits *node) []problem {
	problems := compareCounts("PROPERTIES", r.propertyCount, limits.propertyCount)
	for _, name := range r.required {
		if !w.requires(name) {
			problems = append(problems, problem{"REQUIRED_ATTRIBUTE_ADDED", "/properties/" + name, "the reader requires the property, and the writer does not"})
		}
	}
	isAbsent := func(name string) bool { return w.property(name).types == 0 }
	for _, name := range slices.Sorted(maps.Keys(r.dependentRequired)) {
		for _, needed := range r.dependentRequired[name] {
			if !isAbsent(name) && !w.requires(needed) && !w.has(func(n *node) bool { return slices.Contains(n.dependentRequired[name], needed) }) {
				problems = append(problems, problemf("DEPENDENCY_ARRAY_EXTENDED", "the reader requires %q with %q, and the writer does not", needed, name)...)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.dependentSchemas)) {
		if !isAbsent(name) && !w.has(func(n *node) bool { return c.includesWithin(w, r.dependentSchemas[name], n.dependentSchemas[name]) }) {
			problems = append(problems, problemf("DEPENDENCY_SCHEMA_NARROWED", "the reader demands more of objects that have %q", name)...)
		}
	}
	if r.propertyNames != nil && !w.has(func(n *node) bool { return c.includes(r.propertyNames, n.propertyNames) }) {
		problems = append(problems, problemf("PROPERTY_NAMES_NARROWED", "the writer allows property names that the reader rejects")...)
	}
	return problems
}
