package restproxy

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
)

// splitFully decodes JSON with the splitter, and leaves only scalars to encoding/json.
func splitFully(text []byte) (any, error) {
	v, rest, err := splitFirst(text)
	if err == nil && len(rest) > 0 {
		err = errMalformedJSON
	}
	return v, err
}

func splitFirst(text []byte) (v any, rest []byte, err error) {
	switch {
	case bytes.HasPrefix(text, []byte("{")):
		object := map[string]any{}
		rest, err = eachMember(text, func(name string, text []byte) (rest []byte, err error) {
			value, rest := cutValue(text) // Members are cut first, as the values of records are.
			object[name], err = splitFully(value)
			return rest, err
		})
		return object, rest, err
	case bytes.HasPrefix(text, []byte("[")):
		array := []any{}
		rest, err = eachItem(text, '[', ']', func(text []byte) ([]byte, error) {
			element, rest, err := splitFirst(text)
			array = append(array, element)
			return rest, err
		})
		return array, rest, err
	}
	value, rest := cutValue(text)
	err = json.Unmarshal(value, &v)
	return v, rest, err
}

func FuzzSplitAgreesWithEncodingJSON(f *testing.F) {
	for _, seed := range []string{
		`{"records":[{"key":"a\\","value":{"b":["]\"",1e3,null]}} , {}]}`, `{ "\u006bey" : 1 }`, `[ ]`, `[1,]`, `[,1]`, `{"a":1,}`, `{"a"}`, `{"a":}`,
		`[1 2]`, `[{]}]`, `["a"b]`, `[1]]`, `[[1]`, `{"a":"\"}`, `{1:2}`, `[1"a"]`, `[1:2]`, `{"a"::1}`, `[] []`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if len(text) > 1000 { // encoding/json limits the depth.
			return
		}
		text = bytes.Trim(text, " \t\r\n")
		var want any
		wantErr := json.Unmarshal(text, &want)
		got, err := splitFully(text)
		if (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %v, %v; want %v, %v", text, got, err, want, wantErr)
		}
	})
}
