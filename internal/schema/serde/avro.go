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

// avro has the JSON that the Avro specification describes: a value of a union names its type.
// Fields come in the order of the alphabet.
//
// goavro wants all types in one text. So the codec is that of a record: first an empty list for
// each schema that the last one needs, then the value.
type avro struct {
	*goavro.Codec
	needed int
}

// theValue is the name of the field with the value.
const theValue = "value"

// boundItems is for damaged values that say that they have billions of items: goavro makes room for them first.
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
	if err != nil { // Others take more defaults than goavro, and who reads needs none.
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

// physical takes the logical types out of a schema. In the JSON of the specification they change
// nothing, but goavro has names of its own for them in unions, and rounds some. It takes out
// defaults, too: all, or those that goavro would change.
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

// exact reports whether goavro writes a default as it is: it has numbers as float64, and bytes as UTF-8.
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
	object, err := parse(string(text)) // goavro has fields in another order each time.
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
	if err := json.Unmarshal(text, new(json.RawMessage)); err != nil { // goavro takes some that is no JSON.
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
		if wide(back) < wide(text) { // goavro cuts them.
			return nil, errors.New(`a letter beyond \u00ff is no byte`)
		}
	}
	return data, nil
}

// wide counts the letters in JSON that are no bytes.
func wide(text []byte) (n int) {
	value, _ := parse(string(text)) // It is JSON.
	for _, r := range fmt.Sprint(value) {
		if r > 0xff {
			n++
		}
	}
	return n
}

// inASCII writes letters beyond ASCII as \u and their number: goavro takes the others in bytes for
// UTF-8, though each stands for one byte.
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
