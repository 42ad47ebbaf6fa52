package serde

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/linkedin/goavro/v2"
)

// avro uses the JSON encoding of the Avro specification, in which a union value names its type. Fields are sorted
// alphabetically.
//
// goavro needs all types in one schema. The codec is therefore for a wrapper record: an empty array for each
// referenced schema, followed by the value.
type avro struct {
	*goavro.Codec
	needed int
}

// theValue is the name of the field with the value.
const theValue = "value"

// boundItems guards against corrupt values that claim billions of items, for which goavro would allocate up front.
var boundItems = sync.OnceFunc(func() { goavro.MaxBlockCount = 1 << 20 })

func newAvro(text string, needed []string) (codec, error) {
	boundItems()
	fields := make([]any, 0, len(needed)+1)
	for i, other := range needed {
		def, err := parse(other)
		if err != nil {
			return nil, err
		}
		fields = append(fields, map[string]any{"name": fmt.Sprintf("needed%d", i), "type": map[string]any{"type": "array", "items": def}, "default": []any{}})
	}
	main, err := parse(text)
	if err != nil {
		return nil, err
	}
	fields = append(fields, map[string]any{"name": theValue, "type": main})
	record := map[string]any{"type": "record", "name": "barnabas_value", "fields": fields}
	c, err := compile(record, true)
	if err != nil { // Other libraries accept defaults that goavro rejects, and decoding needs none.
		c, err = compile(record, false)
	}
	return avro{c, len(needed)}, err
}

func compile(schema any, defaults bool) (*goavro.Codec, error) {
	whole, err := json.Marshal(physical(schema, defaults))
	if err != nil {
		return nil, err
	}
	return goavro.NewCodec(string(whole))
}

// physical removes the logical types from a schema. They do not affect the specification's JSON encoding, but
// goavro gives them its own names in unions and rounds some. It also removes the defaults that goavro would alter,
// or all of them if defaults is false.
func physical(schema any, defaults bool) any {
	switch s := schema.(type) {
	case []any:
		for i := range s {
			s[i] = physical(s[i], defaults)
		}
	case map[string]any:
		delete(s, "logicalType")
		if !defaults || !exact(s["default"], s["type"]) {
			delete(s, "default")
		}
		for name, inner := range s {
			if name != "default" {
				s[name] = physical(inner, defaults)
			}
		}
	}
	return schema
}

// exact reports whether goavro preserves a default value. It holds numbers as float64 and bytes as UTF-8.
func exact(value, kind any) bool {
	if union, ok := kind.([]any); ok && len(union) > 0 {
		kind = union[0]
	}
	if long, ok := kind.(map[string]any); ok {
		kind = long["type"]
	}
	switch v := value.(type) {
	case json.Number:
		i, err := v.Int64()
		return err != nil || i >= -1<<53 && i <= 1<<53
	case string:
		return kind != "bytes" || !strings.ContainsFunc(v, func(r rune) bool { return r >= utf8.RuneSelf })
	}
	return true
}

func (a avro) toJSON(data []byte) ([]byte, error) {
	native, rest, err := a.NativeFromBinary(append(make([]byte, a.needed, a.needed+len(data)), data...))
	if err != nil {
		return nil, err
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("%d bytes follow", len(rest))
	}
	text, err := a.TextualFromNative(nil, native)
	if err != nil {
		return nil, err
	}
	object, err := parse(string(text)) // goavro's field order is not deterministic.
	if err != nil {
		return nil, err
	}
	var line bytes.Buffer
	enc := json.NewEncoder(&line)
	enc.SetEscapeHTML(false)
	err = enc.Encode(object.(map[string]any)[theValue])
	return bytes.TrimSuffix(line.Bytes(), []byte("\n")), err
}

func (a avro) fromJSON(text []byte) ([]byte, error) {
	if err := json.Unmarshal(text, new(json.RawMessage)); err != nil { // goavro accepts some invalid JSON.
		return nil, err
	}
	ascii := inASCII(text)
	native, _, err := a.NativeFromTextual(fmt.Appendf(nil, `{"%s":%s}`, theValue, ascii))
	if err != nil {
		return nil, err
	}
	data, err := a.BinaryFromNative(nil, native)
	if err != nil {
		return nil, err
	}
	data = data[a.needed:] // An empty list is one byte.
	if bytes.Contains(ascii, []byte(`\u`)) {
		back, err := a.toJSON(data)
		if err != nil {
			return nil, err
		}
		if wide(back) < wide(text) { // goavro truncates such characters in bytes values.
			return nil, errors.New(`a letter beyond \u00ff is no byte`)
		}
	}
	return data, nil
}

// wide counts the characters above U+00FF in a JSON value.
func wide(text []byte) (n int) {
	value, _ := parse(string(text)) // The text is known to be valid JSON.
	for _, r := range fmt.Sprint(value) {
		if r > 0xff {
			n++
		}
	}
	return n
}

// inASCII replaces non-ASCII characters with \u escapes. In bytes values each character stands for one byte, but
// goavro would read unescaped ones as UTF-8.
func inASCII(text []byte) []byte {
	out := make([]byte, 0, len(text))
	for _, r := range string(text) {
		switch {
		case r < utf8.RuneSelf:
			out = append(out, byte(r))
		case r > 0xffff:
			high, low := utf16.EncodeRune(r)
			out = fmt.Appendf(out, `\u%04x\u%04x`, high, low)
		default:
			out = fmt.Appendf(out, `\u%04x`, r)
		}
	}
	return out
}

func parse(text string) (any, error) {
	var v any
	d := json.NewDecoder(bytes.NewReader([]byte(text)))
	d.UseNumber()
	return v, d.Decode(&v)
}
