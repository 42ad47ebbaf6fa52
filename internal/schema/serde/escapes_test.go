package serde

import (
	"encoding/json"
	"reflect"
	"testing"
)

func FuzzJacksonEscapes(f *testing.F) {
	const sent = `["M\u00fcller \/ \\u0041 \u0022\u000a\u001f\t \ud83d\ude00😀"]`
	const want = `["Müller / \\u0041 \"\n\u001F\t \uD83D\uDE00\uD83D\uDE00"]`
	if got := WithJacksonEscapes([]byte(sent)); string(got) != want {
		f.Errorf("got %s, want %s", got, want)
	}
	f.Add([]byte(sent))
	f.Fuzz(func(t *testing.T, text []byte) {
		var before, after any
		if json.Unmarshal(text, &before) != nil {
			return
		}
		if err := json.Unmarshal(WithJacksonEscapes(text), &after); err != nil || !reflect.DeepEqual(before, after) {
			t.Errorf("%q became %q: %v", before, after, err)
		}
	})
}
