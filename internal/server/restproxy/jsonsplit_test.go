package restproxy

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
)

// splitFully decodes JSON with the splitter, and leaves only scalars to encoding/json.
func splitFully(text []byte) (v any, err error) {
	switch {
	case bytes.HasPrefix(text, []byte("{")):
		object := map[string]any{}
		return object, eachMember(text, func(name string, value []byte) (err error) {
			object[name], err = splitFully(value)
			return err
		})
	case bytes.HasPrefix(text, []byte("[")):
		array := []any{}
		err = eachElement(text, func(value []byte) error {
			element, err := splitFully(value)
			array = append(array, element)
			return err
		})
		return array, err
	}
	err = json.Unmarshal(text, &v)
	return v, err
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
