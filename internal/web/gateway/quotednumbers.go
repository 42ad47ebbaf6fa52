package gateway

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"strconv"
	"strings"
)

// DecodeQuotedNumbers calls decode, and also accepts "7" where into has an integer, as Confluent's servers do.
func DecodeQuotedNumbers(text []byte, into any, decode func([]byte, any) error) error {
	err := decode(text, into)
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); !ok || mismatch.Value != "string" {
		return err
	}
	text = bytes.Clone(bytes.TrimSpace(text))
	unquoteIntegers(text, reflect.TypeOf(into))
	return decode(text, into)
}

// unquoteIntegers replaces with spaces the quotes around the integers in a JSON value of the type t.
func unquoteIntegers(text []byte, t reflect.Type) {
	switch kind, last := t.Kind(), len(text)-1; {
	case kind == reflect.Pointer:
		unquoteIntegers(text, t.Elem())
	case kind >= reflect.Int && kind <= reflect.Int64 && text[0] == '"':
		if _, err := strconv.ParseInt(string(text[1:last]), 10, 64); err == nil && json.Valid(text[1:last]) {
			text[0], text[last] = ' ', ' '
		}
	case kind == reflect.Struct && text[0] == '{', kind == reflect.Slice && text[0] == '[':
		d := json.NewDecoder(bytes.NewReader(text))
		for _, err := d.Token(); err == nil && d.More(); {
			var value json.RawMessage
			inner := nextType(d, t)
			if err = d.Decode(&value); err == nil && inner != nil {
				end := int(d.InputOffset())
				unquoteIntegers(text[end-len(value):end], inner)
			}
		}
	}
}

// nextType returns the type of the next value in a slice or struct, or nil. For a struct, it consumes the member's name.
func nextType(d *json.Decoder, t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Slice {
		return t.Elem()
	}
	member, _ := d.Token()
	for _, field := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" && name == member {
			return field.Type
		}
	}
	return nil
}
