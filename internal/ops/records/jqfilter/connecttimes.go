package jqfilter

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"github.com/barnabas-log/barnabas/internal/schema/avroschema"
	"github.com/barnabas-log/barnabas/internal/schema/jsonscan"
)

// A date or time of Kafka Connect has two spellings: the stored number, and the text of the readable form. The expression gets the
// number, so that comparisons with numbers and arithmetic work. A step that needs text gets the text.
//
// gojq knows only the types of JSON, and two fields may have equal numbers that mean different times. So such a number is recognized
// by the address of its digits, which gojq passes along unchanged.

// timeTexts has the text of each time that the expression has got as a number.
type timeTexts map[unsafe.Pointer]string

func addressOf(number json.Number) unsafe.Pointer { return reflect.ValueOf(number).UnsafePointer() }

// stringOrTime returns a string of the readable form, or the stored number if one of the marks is at that string.
func (s *spellings) stringOrTime(v jsonscan.Value, marks []avroschema.TimeMark) any {
	at, isTime := slices.BinarySearchFunc(marks, v.Offset(), func(m avroschema.TimeMark, offset int) int { return cmp.Compare(m.At, offset) })
	if !isTime {
		return string(v.Text())
	}
	number := json.Number(strings.Clone(strconv.FormatInt(marks[at].Number, 10))) // Small numbers would share their digits.
	if s.times == nil {
		s.times = timeTexts{}
	}
	s.times[addressOf(number)] = string(v.Text())
	return number
}

// textOfTime returns false for any value but a time of Connect.
func (s *spellings) textOfTime(value any) (text string, isTime bool) {
	if number, isNumber := value.(json.Number); isNumber && len(s.times) > 0 {
		text, isTime = s.times[addressOf(number)]
	}
	return text, isTime
}

// spellTimes is for comparisons. Two times are compared as text, because their units may differ. So are a time and a text, unless the
// text is a number other than a year.
func (s *spellings) spellTimes(operands []any) {
	if len(s.times) == 0 {
		return
	}
	const yearDigits = 4
	texts, areTimes := [2]string{}, [2]bool{}
	for i := range texts {
		texts[i], areTimes[i] = s.textOfTime(operands[i])
	}
	for i := range texts {
		other, isText := operands[1-i].(string)
		isBound := isText && (len(other) == yearDigits || !plainNumber().MatchString(other))
		if areTimes[i] && (areTimes[1-i] || isBound) {
			operands[i] = texts[i]
		}
	}
}

// timesAsText is for the functions that turn any value into text, or that read a time from it.
func timesAsText(s *spellings, operands []any) error {
	if len(s.times) > 0 {
		operands[0] = s.withTimeTexts(operands[0])
	}
	return nil
}

func (s *spellings) withTimeTexts(value any) any {
	switch v := value.(type) {
	case []any:
		items := slices.Clone(v)
		for i := range items {
			items[i] = s.withTimeTexts(items[i])
		}
		return items
	case map[string]any:
		members := maps.Clone(v)
		for name := range members {
			members[name] = s.withTimeTexts(members[name])
		}
		return members
	}
	if text, isTime := s.textOfTime(value); isTime {
		return text
	}
	return value
}
