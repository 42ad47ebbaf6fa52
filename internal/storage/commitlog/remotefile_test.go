package commitlog

import (
	"fmt"
	"testing"
)

// The checksum is added here, so that the fuzzer reaches the decoder behind it.
func FuzzRemoteFile(f *testing.F) {
	f.Add([]byte(`{"StorageID":"AQAAAAAAAAAAAAAAAAAAAA","Start":1,"End":9,"Epochs":[{"Epoch":0,"Start":1},{"Epoch":2,"Start":5}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		r, err := parseRemoteFile(fmt.Appendf(nil, "%s\n%s", remoteFileHeader(body), body))
		if err == nil {
			r.below(r.End / 2)
		}
		if _, err := parseRemoteFile(fmt.Appendf(nil, "%s\n%s ", remoteFileHeader(body), body)); err == nil {
			t.Error("a file with a wrong checksum is accepted")
		}
	})
}
