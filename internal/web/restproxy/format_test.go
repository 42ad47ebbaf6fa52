package restproxy

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"
)

func FuzzCompactAgreesWithEncodingJSON(f *testing.F) {
	for _, seed := range []string{
		`{"a": [1, -2.5e3, 0, true, null, {}, [ ]], "b b": "\u00e9\n\" é"} `, `01`, `1.`, `[1,]`, `{"a" 1}`, `{"a":1,}`, `[1 2]`, `tru`, ``, `"\x"`, `"\u12g4"`, `1"a"`,
		"\"0123456789\n123456789\"", `"0123456789"123456789"`, `"0123456789\x23456789"`, `[1}`, strings.Repeat("[", 200) + strings.Repeat("]", 200),
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var want bytes.Buffer
		wantErr := json.Compact(&want, text)
		if got, err := compactJSON(text); (err == nil) != (wantErr == nil) || err == nil && !bytes.Equal(got, want.Bytes()) {
			t.Errorf("%q: got %q, %v; want %q, %v", text, got, err, &want, wantErr)
		}
	})
}

func TestBase64IsDecodedInPlace(t *testing.T) {
	want := []byte{}
	for i := range 100 {
		for _, encoding := range []*base64.Encoding{base64.StdEncoding, base64.RawStdEncoding} {
			if got, err := decodeBase64([]byte(`"` + encoding.EncodeToString(want) + `"`)); err != nil || got == nil || !bytes.Equal(got, want) {
				t.Fatalf("got %x, %v; want %x", got, err, want)
			}
		}
		want = append(want, byte(i*37))
	}
}
