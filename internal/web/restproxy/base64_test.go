package restproxy

import (
	"bytes"
	"encoding/base64"
	"testing"
)

func FuzzDecodeBase64InPlace(f *testing.F) {
	data := make([]byte, 256)
	for i := range data {
		data[i] = byte(i * 167)
	}
	for _, n := range []int{0, 1, 5, 6, 7, 11, 12, 13, 256} {
		f.Add(base64.StdEncoding.EncodeToString(data[:n]))
		f.Add(base64.RawStdEncoding.EncodeToString(data[:n]))
	}
	f.Add("AAAABBBBCC-CDDDD")
	f.Add("AAAABB==CCCCDDDD")
	f.Fuzz(func(t *testing.T, text string) {
		encoding := base64.StdEncoding
		if len(text)%4 != 0 {
			encoding = base64.RawStdEncoding
		}
		want, wantErr := encoding.DecodeString(text)
		if got, err := decodeBase64InPlace([]byte(text)); (err == nil) != (wantErr == nil) || err == nil && !bytes.Equal(got, want) {
			t.Errorf("%q: got %x, %v; want %x, %v", text, got, err, want, wantErr)
		}
	})
}
