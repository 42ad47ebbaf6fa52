package avroschema

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/internal/schema/jsontree"
)

// maxDefaultsBytes bounds the defaults that one comparison checks. A default can expand exponentially, or forever.
const maxDefaultsBytes = 64 << 20

// isDefault reports whether a reader can use a value as a default for a type. As of Avro 1.12, the default of a union
// may belong to any branch.
func (m *meter) isDefault(s *Schema, value any) bool {
	defer func() { m.depth-- }()
	if !m.enter() {
		return false
	}
	if s.kind == "union" {
		return slices.ContainsFunc(s.branches, func(branch *Schema) bool { return m.isDefault(branch, value) })
	}
	switch v := value.(type) {
	case bool:
		return s.kind == "boolean"
	case json.Number:
		m.charge(len(v))
		n, err := v.Int64()
		return s.kind == "float" || s.kind == "double" || err == nil && (s.kind == "long" || s.kind == "int" && n == int64(int32(n)))
	case string:
		m.charge(len(v) + len(s.symbols))
		return isTextDefault(s, v)
	case []any:
		return s.kind == "array" && !slices.ContainsFunc(v, func(item any) bool { return !m.isDefault(s.element, item) })
	case jsontree.Object:
		if s.kind == "map" {
			return !slices.ContainsFunc(v, func(entry jsontree.Member) bool { return !m.isDefault(s.element, entry.Value) })
		}
		return s.kind == "record" && m.isRecordDefault(s, v)
	}
	return s.kind == "null"
}

func (m *meter) isRecordDefault(s *Schema, object jsontree.Object) bool {
	for _, f := range s.fields {
		m.charge(len(object))
		value, ok := object.Get(f.name)
		if !ok {
			value, ok = f.value, f.hasDefault
		}
		if !ok || !m.isDefault(f.schema, value) {
			return false
		}
	}
	return true
}

func isTextDefault(s *Schema, text string) bool {
	switch s.kind {
	case "enum":
		return slices.Contains(s.symbols, text)
	case "bytes", "fixed":
		return !strings.ContainsFunc(text, func(r rune) bool { return r > 0xff }) && (s.kind == "bytes" || utf8.RuneCountInString(text) == s.size)
	case "float", "double": // JSON has no number for NaN or the infinities, so readers parse a string.
		_, err := strconv.ParseFloat(text, 64)
		return err == nil
	}
	return s.kind == "string"
}
