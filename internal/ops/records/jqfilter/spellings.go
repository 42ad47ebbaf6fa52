package jqfilter

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"sync"

	"github.com/itchyny/gojq"
)

// spellings lets a value that has two spellings be used as either. A 64-bit integer of Protobuf is a number and its digits, and a
// URL-encoded value is an object and the stored text. The expression gets the former, unless a step needs text.
type spellings struct {
	hasTextualNumbers, hasSchema, hasEnvelope bool
	// hasRawDecimals is set for Avro's standard form, in which the text "2" may be 0.50.
	hasRawDecimals bool
	// mixed is the first step that has compared values of different types, neither of which is null. doubted is that step of the
	// other form, until it gets values of one type: a form does not fit better just because it never reaches the step.
	current, mixed, doubted *step
	// failed is the first step that has failed, on null or otherwise. unreached is that step of the other form, until it gets operands.
	failed, unreached *step
	// stored has the key and the value if they were decoded to objects without a schema.
	stored []storedObject
	times  timeTexts
	// isPartial means that the fields above do not cover the key or the value, which the expression does not read.
	isPartial bool
	// hasMetNull means that a step has failed on null. In the other form of a schema, the field may exist.
	hasMetNull bool
}

// hasOneSpelling reports whether no adapter would change or reject these operands, whatever the record's encodings are.
func hasOneSpelling(s *step, operands []any) bool {
	if s.isComparison {
		areNumbers := gojq.TypeOf(operands[0]) == "number" && gojq.TypeOf(operands[1]) == "number"
		if areNumbers || slices.ContainsFunc(operands, isNull) {
			return true
		}
	}
	for _, operand := range operands {
		switch operand.(type) {
		case nil, bool, string:
		default:
			return false
		}
	}
	return true
}

// apply reports whether an adapter could do anything for the record.
func (s *spellings) apply() bool { return s.hasTextualNumbers || s.hasSchema || len(s.stored) > 0 }

type storedObject struct {
	object map[string]any
	text   []byte
}

// adapter gives the operands of a step the spellings that suit it.
type adapter func(s *spellings, operands []any) error

// plainNumber leaves out words such as 007 and 1e5, which are rarely meant as numbers.
// It is compiled at its first use, because the counted repetitions would slow the start of every command.
var plainNumber = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^-?(0|[1-9]\d{0,75})(\.\d{1,76})?$`) })

// withNumbers replaces the strings that are numbers.
func withNumbers(value any) any {
	switch v := value.(type) {
	case string:
		if plainNumber().MatchString(v) {
			return json.Number(v)
		}
	case []any:
		for i := range v {
			v[i] = withNumbers(v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = withNumbers(v[name])
		}
	}
	return value
}

// text returns the value itself if it has no other spelling.
func (s *spellings) text(value any) any {
	switch v := value.(type) {
	case json.Number:
		if text, isTime := s.textOfTime(value); isTime {
			return text
		}
		if s.hasTextualNumbers {
			return string(v)
		}
	case map[string]any:
		for _, x := range s.stored {
			if reflect.ValueOf(x.object).Pointer() == reflect.ValueOf(v).Pointer() {
				return string(x.text)
			}
		}
	}
	return value
}

// like returns a copy of value that has text wherever other has.
func (s *spellings) like(value, other any) any {
	if items, ok := value.([]any); ok {
		others, _ := other.([]any)
		items = slices.Clone(items)
		for i := range items {
			if i < len(others) {
				other = others[i]
			}
			items[i] = s.like(items[i], other)
		}
		return items
	}
	switch other := other.(type) {
	case string:
		return s.text(value)
	case map[string]any:
		if members, ok := value.(map[string]any); ok {
			members = maps.Clone(members)
			for name := range members {
				members[name] = s.like(members[name], other[name])
			}
			return members
		}
	}
	return value
}

// asText is for the functions that take only strings.
func asText(s *spellings, operands []any) error {
	for i := range operands {
		operands[i] = s.text(operands[i])
	}
	return nil
}

// inputAsText is for a slice, whose other operands are numbers.
func inputAsText(s *spellings, operands []any) error { return asText(s, operands[:1]) }

// numberAsText is for length and strings, which have a meaning for objects.
func numberAsText(s *spellings, operands []any) error {
	if gojq.TypeOf(operands[0]) != "number" {
		return nil
	}
	return asText(s, operands)
}

// asName is for looking up a member of an object.
func asName(s *spellings, operands []any) error {
	if gojq.TypeOf(operands[0]) != "object" {
		return nil
	}
	return asText(s, operands[1:])
}

// alike is for the steps that compare or join two values.
func alike(s *spellings, operands []any) error {
	if s.hasTextualNumbers || len(s.stored)+len(s.times) > 0 {
		operands[0], operands[1] = s.like(operands[0], operands[1]), s.like(operands[1], operands[0])
	}
	return nil
}

// asItem is for index and rindex, which also find an item in an array.
func asItem(s *spellings, operands []any) error {
	if items, _ := operands[0].([]any); len(items) > 0 {
		operands[1] = s.like(operands[1], items[0])
	}
	return alike(s, operands)
}

// compared is for == and !=.
func compared(s *spellings, operands []any) error {
	s.spellTimes(operands)
	err := alike(s, operands)
	switch a, b := operands[0], operands[1]; {
	case a == nil || b == nil:
	case gojq.TypeOf(a) != gojq.TypeOf(b):
		s.mixed = cmp.Or(s.mixed, s.current)
	case s.current == s.doubted:
		s.doubted = nil
	}
	return err
}

// ordered is for < and its relatives. In jq any text or object is greater than any number, which would select every record.
func ordered(s *spellings, operands []any) error {
	s.spellTimes(operands)
	for i, operand := range operands {
		switch text, isText := operand.(string); {
		case s.hasSchema && gojq.TypeOf(operand) == "object" && isMoment(operands[1-i]): // Such as a Timestamp that is out of range.
			s.mixed = cmp.Or(s.mixed, s.current)
			return fmt.Errorf("%s cannot be compared with a time", gojq.Preview(operand))
		case gojq.TypeOf(operands[1-i]) != "number":
		case !s.hasRawDecimals && plainNumber().MatchString(text):
			operands[i] = json.Number(text)
		case isText || gojq.TypeOf(operand) == "object":
			s.mixed = cmp.Or(s.mixed, s.current) // The expression may catch the error.
			return fmt.Errorf("%s cannot be compared with a number", gojq.Preview(operand))
		}
	}
	return compared(s, operands)
}
