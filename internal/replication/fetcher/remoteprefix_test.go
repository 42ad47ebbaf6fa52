package fetcher

import (
	"encoding/json"
	"testing"
)

func FuzzPrefixQuery(f *testing.F) {
	f.Add([]byte(`{"Topic":"AQAAAAAAAAAAAAAAAAAAAA","Partition":3,"LeaderEpoch":2,"LastTiered":true}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		q, ok := ParsePrefixQuery(body)
		if !ok {
			return
		}
		encoded, err := json.Marshal(q)
		if again, ok := ParsePrefixQuery(encoded); err != nil || !ok || again != q {
			t.Errorf("%+v becomes %+v: %v", q, again, err)
		}
	})
}
