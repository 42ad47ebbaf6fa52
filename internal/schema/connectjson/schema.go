package connectjson

import (
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/internal/schema/avroschema"
	"github.com/barnabas-log/barnabas/internal/schema/jsonscan"
)

// maxDepth bounds the recursion, and the length of a path in an error. The rows of a change event are at depth 2.
const maxDepth = 100

// schema is a Connect schema, as the JSON converter writes it.
type schema struct {
	// kind is the "type", such as int32 or struct.
	kind, name string
	isOptional bool
	// fallback is the stored JSON of the default, or nil.
	fallback []byte

	fields []field
	byName map[string]int
	// requiredFields counts those that are not optional, and have no default.
	requiredFields int
	// keys is the type of a map's keys. items is that of its values, or of an array's items.
	keys, items *schema

	time              *avroschema.ConnectTime
	decimal           *avroschema.FixedDecimal
	isVariableDecimal bool
	// hasLogical says that the schema has one of those three types, at any depth.
	hasLogical bool
}

type field struct {
	name string
	*schema
}

func textOf(v jsonscan.Value) string {
	if v.Kind() != jsonscan.String {
		return ""
	}
	return string(v.Text())
}

// compile keeps no reference to v.
func compile(v jsonscan.Value, depth int) (s *schema, err error) {
	if depth > maxDepth {
		return nil, fmt.Errorf("it has more than %d levels", maxDepth)
	}
	s = &schema{kind: textOf(v.Get("type")), name: textOf(v.Get("name")), isOptional: v.Get("optional").Kind() == jsonscan.True}
	if fallback := v.Get("default"); fallback.Kind() > jsonscan.Null {
		s.fallback = append(s.fallback, fallback.Raw()...)
	}

	switch s.kind {
	case "boolean", "string", "float", "double", "int8", "int16":
	case "int32", "int64":
		s.time = avroschema.ConnectTimeOf(s.name, s.bits())
	case "bytes":
		if s.name == avroschema.ConnectDecimal {
			s.decimal = avroschema.FixedDecimalOf(func(name string) string { return textOf(v.Get("parameters").Get(name)) })
		}
	case "array":
		s.items, err = compile(v.Get("items"), depth+1)
	case "map":
		if s.keys, err = compile(v.Get("keys"), depth+1); err == nil {
			s.items, err = compile(v.Get("values"), depth+1)
		}
	case "struct":
		err = s.compileFields(v.Get("fields"), depth)
	default:
		err = fmt.Errorf("%.40q is not a type of Kafka Connect", s.kind)
	}
	if err != nil {
		return nil, err
	}

	isLogical := s.time != nil || s.decimal != nil || s.isVariableDecimal
	hasLogicalKeys := s.keys != nil && s.keys.hasLogical
	hasLogicalItems := s.items != nil && s.items.hasLogical
	s.hasLogical = s.hasLogical || isLogical || hasLogicalKeys || hasLogicalItems
	return s, nil
}

func (s *schema) compileFields(list jsonscan.Value, depth int) error {
	if list.Kind() != jsonscan.Array {
		return errors.New(`a struct has no array of "fields"`)
	}
	s.byName = make(map[string]int, list.Len())
	for i, item := range list.Items() {
		name := item.Get("field")
		if name.Kind() != jsonscan.String {
			return errors.New(`a field has no name in "field"`)
		}
		if _, isRepeated := s.byName[textOf(name)]; isRepeated {
			return fmt.Errorf("the field %v is defined twice", name)
		}
		inner, err := compile(item, depth+1)
		if err != nil {
			return err
		}
		s.fields, s.byName[textOf(name)] = append(s.fields, field{textOf(name), inner}), i
		s.hasLogical = s.hasLogical || inner.hasLogical
		if !inner.mayBeAbsent() {
			s.requiredFields++
		}
	}

	scale, value := s.fieldNamed([]byte("scale"), 0), s.fieldNamed([]byte("value"), 1)
	hasDecimalFields := len(s.fields) == 2 && scale != nil && scale.kind == "int32" && value != nil && value.kind == "bytes"
	s.isVariableDecimal = s.name == avroschema.VariableScaleDecimal && hasDecimalFields
	return nil
}

// fieldNamed returns the type of a field, or nil. The converter writes fields in their order, which spares the lookup.
func (s *schema) fieldNamed(name []byte, position int) *schema {
	if position < len(s.fields) && s.fields[position].name == string(name) {
		return s.fields[position].schema
	}
	if at, ok := s.byName[string(name)]; ok {
		return s.fields[at].schema
	}
	return nil
}

// bits returns the size of an integer type.
func (s *schema) bits() int {
	switch s.kind {
	case "int8":
		return 8
	case "int16":
		return 16
	case "int32":
		return 32
	}
	return 64
}

// isObjectMap reports whether the type is a map that is written as an object. Any other map is an array of pairs.
func (s *schema) isObjectMap() bool { return s.keys != nil && s.keys.kind == "string" }
