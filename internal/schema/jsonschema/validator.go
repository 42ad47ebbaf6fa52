package jsonschema

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/internal/schema/jsonscan"
)

// A schema that applies a subschema twice at each level needs exponential time, so validation has a budget of steps. A
// step is about one subschema applied to one value, or one byte that is compared.
const (
	// stepsPerByte lets each item of an array of small objects try a union of several hundred alternatives.
	stepsPerByte = 200
	// stepsPerSubschema lets even the shortest value visit the whole schema several times.
	stepsPerSubschema = 50
	// stepsPerDivision is the cost of multipleOf, which needs exact arithmetic.
	stepsPerDivision = 20
	// maxValidationDepth bounds the stack if references form a cycle.
	maxValidationDepth = 5000
	// evaluatedPerByte bounds the memory of the unevaluated keywords to a few times that of the decoded value.
	evaluatedPerByte = 2
)

// Validate checks JSON text against the schema. It does not check formats, or patterns with syntax that Go lacks. It
// rejects a value that needs more work than the sizes of the text and the schema allow.
func (s *Schema) Validate(text []byte) error {
	document := s.documents.Get()
	defer s.documents.Put(document, len(text))
	value, err := parseValue(document, text)
	if err != nil {
		return err
	}
	return s.validate(value, text)
}

// Compact is like Validate, and also returns the text without white space. If the text is JSON, it does that even for an invalid value.
func (s *Schema) Compact(text []byte) ([]byte, error) {
	document := s.documents.Get()
	defer s.documents.Put(document, len(text))
	value, err := parseValue(document, text)
	if err != nil {
		return nil, err
	}
	compact := document.AppendCompact(make([]byte, 0, len(text)))
	return compact, s.validate(value, compact)
}

// parseValue also fails for a number that validation cannot compare.
func parseValue(document *jsonscan.Document, text []byte) (jsonscan.Value, error) {
	value, err := document.Parse(text)
	if err == nil && document.HasHugeNumber() {
		err = json.Unmarshal(text, new(any))
	}
	return value, err
}

func (s *Schema) validate(value jsonscan.Value, text []byte) error {
	v := s.newValidation(text)
	budget := v.steps
	switch failure := v.check(s.root, value); {
	case v.tooDeep:
		return fmt.Errorf("validation nests more than %d subschemas: the value is too deep, or the schema's references form a cycle", maxValidationDepth)
	case len(v.evaluated) > v.maxEvaluated:
		return fmt.Errorf("validation tracks more than the %d evaluated members allowed for %d bytes: simplify the subschemas beside unevaluatedItems or unevaluatedProperties", v.maxEvaluated, len(text))
	case v.steps < 0:
		return fmt.Errorf("validation needs more than the %d steps allowed for %d bytes: simplify the schema's allOf, anyOf, oneOf or patterns", budget, len(text))
	case failure != nil:
		return &fieldError{failure.Error(), failure.field()} // A violation refers to the document, which the next call reuses.
	}
	return nil
}

// violation is why a value fails a schema. Most violations only rule out an alternative, so the text is built late.
type violation struct {
	path   []member // From the value up to the root.
	format string
	args   []any
}

func violatef(format string, args ...any) *violation { return &violation{format: format, args: args} }

func (f *violation) Error() string {
	var pointer strings.Builder
	for _, m := range slices.Backward(f.path) {
		pointer.WriteString("/" + m.String())
	}
	return fmt.Sprintf("#%s: %s", &pointer, fmt.Sprintf(f.format, f.args...))
}

// member is a property of an object, or else the item of an array with an index.
type member struct {
	name  jsonscan.Value
	index int
}

func (m member) String() string {
	if m.name.Kind() == jsonscan.Absent {
		return strconv.Itoa(m.index)
	}
	return string(m.name.Text())
}

// validation is the state of one call of Validate. Once steps is negative, the results of its methods mean nothing.
type validation struct {
	steps   int64
	depth   int
	tooDeep bool
	// evaluated is a stack of the members that successful subschemas have covered, for the unevaluated keywords.
	evaluated    []member
	maxEvaluated int
	// tracking means that a subschema in progress for the current value has an unevaluated keyword.
	tracking bool
	// isUnsure means that a pattern was passed over, because Go cannot evaluate it. Another validator may reject the value.
	isUnsure bool
}

func (s *Schema) newValidation(text []byte) *validation {
	return &validation{
		steps:        stepsPerByte*int64(len(text)) + stepsPerSubschema*int64(s.subschemas),
		maxEvaluated: evaluatedPerByte*len(text) + stepsPerSubschema*s.subschemas,
	}
}

// spend takes steps from the budget, and reports whether validation may continue.
func (v *validation) spend(steps int) bool {
	v.steps -= int64(steps)
	return v.steps >= 0
}

// errAborted ends the loops of all subschemas in progress. They could otherwise do many times the work of the budget.
func errAborted() *violation { return violatef("validation was aborted") }

// check applies a subschema to a value. If it succeeds, it leaves the members that it has covered in v.evaluated.
func (v *validation) check(n *node, value jsonscan.Value) *violation {
	if v.depth == maxValidationDepth {
		v.tooDeep, v.steps = true, -1
	}
	if n == nil {
		return nil
	}
	return v.apply(n, value)
}

func (v *validation) apply(n *node, value jsonscan.Value) (f *violation) {
	if !v.spend(1) {
		return errAborted()
	}
	mark, wasTracking := len(v.evaluated), v.tracking
	v.tracking = wasTracking || n.unevaluatedItems != nil || n.unevaluatedProperties != nil
	v.depth++
	if f = v.checkOwnKeywords(n, value); f == nil {
		f = v.checkApplicators(n, value)
	}
	if f == nil && (n.unevaluatedItems != nil || n.unevaluatedProperties != nil) {
		f = v.checkUnevaluated(n, value, mark)
	}
	v.depth, v.tracking = v.depth-1, wasTracking
	if f != nil && v.steps >= 0 {
		v.evaluated = v.evaluated[:mark]
	}
	return f
}

// checkMember applies a subschema to an item or a property, and marks that member as evaluated if it is valid.
func (v *validation) checkMember(n *node, m member, value jsonscan.Value) *violation {
	mark, tracking := len(v.evaluated), v.tracking
	v.tracking = false
	f := v.check(n, value)
	switch v.tracking = tracking; {
	case v.steps < 0:
		return errAborted()
	case f != nil:
		f.path = append(f.path, m)
		return f
	}
	v.evaluated = v.evaluated[:mark]
	if tracking {
		if v.evaluated = append(v.evaluated, m); len(v.evaluated) > v.maxEvaluated {
			v.steps = -1
		}
	}
	return nil
}

func (v *validation) checkOwnKeywords(n *node, value jsonscan.Value) *violation {
	switch found := v.typeOf(value, n.types); {
	case n.types == 0:
		return violatef("the schema allows no value here")
	case n.types&found == 0:
		return violatef("the type is %v, want %v", found, n.types)
	case n.enum != nil && !n.enumKeys[string(v.keyOf(value))]:
		return violatef("the value is not one that enum or const allows")
	}
	switch value.Kind() {
	case jsonscan.Number:
		if n.multipleOf != 0 || !math.IsInf(n.lower.value, -1) || !math.IsInf(n.upper.value, -1) {
			return v.checkNumber(n, v.number(value))
		}
	case jsonscan.String:
		return v.checkString(n, value.Text())
	case jsonscan.Array:
		return v.checkArray(n, value)
	case jsonscan.Object:
		return v.checkObject(n, value)
	}
	return nil
}

// typeOf does not tell integers from other numbers if a schema allows both.
func (v *validation) typeOf(value jsonscan.Value, allowed typeSet) typeSet {
	switch value.Kind() {
	case jsonscan.True, jsonscan.False:
		return booleanType
	case jsonscan.Object:
		return objectType
	case jsonscan.Array:
		return arrayType
	case jsonscan.String:
		return stringType
	case jsonscan.Number:
		if value.IsPlainInteger() || allowed&numberTypes == numberTypes {
			return integerType
		}
		return typeOf(v.number(value))
	}
	return nullType
}

func (v *validation) number(value jsonscan.Value) float64 {
	v.spend(len(value.Raw()) / 64)
	x, _ := strconv.ParseFloat(string(value.Raw()), 64) // parseValue has checked its range.
	return x
}

// keyOf returns what the function of that name does for the decoded value.
func (v *validation) keyOf(value jsonscan.Value) []byte {
	raw := value.Raw()
	if !v.spend(len(raw)) || value.Kind() == jsonscan.String && isOwnKey(raw) {
		return raw
	}
	var decoded any
	_ = json.Unmarshal(raw, &decoded) // It has been parsed.
	return []byte(keyOf(decoded))
}

// isOwnKey reports whether [json.Marshal] is certain to spell a string as its text does.
func isOwnKey(quoted []byte) bool {
	return !slices.ContainsFunc(quoted, func(c byte) bool { return c >= utf8.RuneSelf || c == '\\' || c == '<' || c == '>' || c == '&' })
}

func (v *validation) checkNumber(n *node, x float64) *violation {
	switch {
	case !(bound{value: x}).implies(n.lower):
		return violatef("%v does not satisfy %s %v", x, n.lower.keyword("minimum", "exclusiveMinimum"), n.lower.value)
	case !(bound{value: -x}).implies(n.upper):
		return violatef("%v does not satisfy %s %v", x, n.upper.keyword("maximum", "exclusiveMaximum"), -n.upper.value)
	case n.multipleOf != 0 && v.spend(stepsPerDivision) && !isMultiple(x, n.multipleOf):
		return violatef("%v is not a multiple of %v", x, n.multipleOf)
	}
	return nil
}

func (b bound) keyword(inclusive, exclusive string) string {
	if b.exclusive {
		return exclusive
	}
	return inclusive
}

func (s span) check(count int, what string) *violation {
	switch {
	case count < s.min:
		return violatef("it has %d %s, want at least %d", count, what, s.min)
	case count > s.max:
		return violatef("it has %d %s, want at most %d", count, what, s.max)
	}
	return nil
}

func (v *validation) checkString(n *node, s []byte) *violation {
	if p := n.pattern; p != nil && p.compiled == nil {
		v.isUnsure = true
	} else if p != nil && !v.matches(p, s) {
		return violatef("the string does not match the pattern %.200q", p.text)
	}
	if (n.length.min > 0 || n.length.max < len(s)) && v.spend(len(s)/8) {
		return n.length.check(utf8.RuneCount(s), "characters")
	}
	return nil
}

// steps counts a fraction of the pattern's instructions, because few of them are active at once in practice.
func (p *pattern) steps(length int) int { return (1 + length) * (1 + p.instructions/64) }

func (v *validation) matches(p *pattern, s []byte) bool {
	return v.spend(p.steps(len(s))) && p.compiled != nil && p.compiled.Match(s)
}

func (v *validation) checkArray(n *node, array jsonscan.Value) *violation {
	if f := n.itemCount.check(array.Len(), "items"); f != nil || !v.spend(array.Len()) {
		return f
	}
	contained, seen := 0, map[string]bool{}
	for i, item := range array.Items() {
		schema := n.items
		if i < len(n.prefixItems) {
			schema = n.prefixItems[i]
		}
		if schema != nil {
			if f := v.checkMember(schema, member{index: i}, item); f != nil {
				return f
			}
		}
		if n.contains != nil && v.checkMember(n.contains, member{index: i}, item) == nil {
			contained++
		}
		if v.steps < 0 {
			return errAborted()
		}
		if n.uniqueItems {
			seen[string(v.keyOf(item))] = true
			if len(seen) <= i {
				return violatef("item %d repeats an earlier item", i)
			}
		}
	}
	if n.contains != nil {
		return n.containsCount.check(contained, `items that match "contains"`)
	}
	return nil
}

func (v *validation) checkRequired(names []string, object jsonscan.Value) *violation {
	for _, name := range names {
		if v.spend(1+len(name)/64) && object.Get(name).Kind() == jsonscan.Absent {
			return violatef("the required property %.200q is missing", name)
		}
	}
	return nil
}

// spendOnNames charges for a visit of an object's members, and reports whether validation may continue.
func (v *validation) spendOnNames(object jsonscan.Value) bool {
	for name := range object.Sorted() {
		if !v.spend(1 + len(name.Text())/64) {
			return false
		}
	}
	return true
}

// checkObject visits the properties by name, so that equal values get the same result.
func (v *validation) checkObject(n *node, object jsonscan.Value) *violation {
	if f := n.propertyCount.check(object.Names(), "properties"); f != nil {
		return f
	}
	if f := v.checkRequired(n.required, object); f != nil || !v.spendOnNames(object) {
		return f
	}
	for name, value := range object.Sorted() {
		if n.propertyNames != nil && v.check(n.propertyNames, name) != nil {
			return violatef("propertyNames does not allow the name %.200q", name.Text())
		}
		f := v.checkProperty(n, member{name: name}, value)
		if f == nil && len(n.dependentRequired) > 0 {
			f = v.checkRequired(n.dependentRequired[string(name.Text())], object)
		}
		if f == nil && len(n.dependentSchemas) > 0 {
			f = v.check(n.dependentSchemas[string(name.Text())], object)
		}
		if f != nil || v.steps < 0 {
			return f
		}
	}
	return nil
}

func (v *validation) checkProperty(n *node, m member, value jsonscan.Value) *violation {
	schema, isDeclared := n.properties[string(m.name.Text())]
	if isDeclared {
		if f := v.checkMember(schema, m, value); f != nil {
			return f
		}
	}
	for _, p := range n.patternProperties {
		if p.compiled == nil { // Go cannot evaluate the pattern, so any property might match it.
			v.spend(1)
			p.schema, v.isUnsure = nil, true
		} else if !v.matches(p.pattern, m.name.Text()) {
			continue
		}
		isDeclared = true
		if f := v.checkMember(p.schema, m, value); f != nil {
			return f
		}
	}
	if isDeclared || n.additionalProperties == nil {
		return nil
	}
	return v.checkMember(n.additionalProperties, m, value)
}

// countValid tries all alternatives, because each valid one can evaluate members.
func (v *validation) countValid(alternatives []*node, value jsonscan.Value) (valid int) {
	for _, n := range alternatives {
		if v.check(n, value) == nil {
			valid++
		}
		if v.steps < 0 {
			break
		}
	}
	return valid
}

func (v *validation) checkApplicators(n *node, value jsonscan.Value) *violation {
	if f := v.check(n.ref, value); f != nil {
		return f
	}
	for _, part := range n.allOf {
		if f := v.check(part, value); f != nil {
			return f
		}
	}
	if n.anyOf != nil && v.countValid(n.anyOf, value) == 0 {
		return violatef("the value matches no alternative of anyOf")
	}
	if valid := v.countValid(n.oneOf, value); n.oneOf != nil && valid != 1 {
		return violatef("the value matches %d alternatives of oneOf, want 1", valid)
	}
	switch {
	case n.not != nil && v.check(n.not, value) == nil:
		return violatef(`the value matches the schema of "not"`)
	case n.condition == nil:
		return nil
	case v.check(n.condition, value) == nil:
		return v.check(n.then, value)
	}
	return v.check(n.otherwise, value)
}

// checkUnevaluated checks the members of a value that are not in v.evaluated[mark:].
func (v *validation) checkUnevaluated(n *node, value jsonscan.Value, mark int) (f *violation) {
	if !v.spend(len(v.evaluated) - mark) {
		return nil
	}
	covered := map[member]bool{}
	for _, m := range v.evaluated[mark:] {
		covered[m] = true
	}
	visit := func(schema *node, m member, value jsonscan.Value) {
		if f == nil && schema != nil && !covered[m] {
			f = v.checkMember(schema, m, value)
		}
	}
	switch value.Kind() {
	case jsonscan.Array:
		for i, item := range value.Items() {
			visit(n.unevaluatedItems, member{index: i}, item)
		}
	case jsonscan.Object:
		if !v.spendOnNames(value) {
			break
		}
		for name, property := range value.Sorted() {
			visit(n.unevaluatedProperties, member{name: name}, property)
		}
	}
	return f
}
