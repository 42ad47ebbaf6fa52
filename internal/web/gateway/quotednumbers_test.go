package gateway

import (
	"encoding/json"
	"testing"
)

func FuzzDecodeQuotedNumbers(f *testing.F) {
	f.Add(`"7"`)
	f.Add(`[ "1", {"n": "2"} ]`)
	f.Fuzz(func(t *testing.T, value string) {
		var v struct {
			N   []*int32        `json:"n"`
			Raw json.RawMessage `json:"raw"`
		}
		_ = DecodeQuotedNumbers([]byte(value), &v, json.Unmarshal)
		var want json.RawMessage
		if json.Unmarshal([]byte(value), &want) != nil {
			return
		}
		err := DecodeQuotedNumbers([]byte(` {"n": [ "3" , "-4"], "raw": `+value+`}`), &v, json.Unmarshal)
		if err != nil || *v.N[0] != 3 || *v.N[1] != -4 || string(v.Raw) != string(want) {
			t.Errorf("%+v, %v", v, err)
		}
	})
}
