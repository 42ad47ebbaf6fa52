package jsonsum

import (
	"encoding/json"
	"testing"
)

type vote struct{ Epoch, For int }

func TestNoFlippedBitChangesTheValue(t *testing.T) {
	want := vote{41, 2}
	b, _ := Marshal(want)
	for bit := range 8 * len(b) {
		var got vote
		b[bit/8] ^= 1 << (bit % 8)
		if err := Unmarshal(b, &got); err == nil && got != want {
			t.Errorf("%s was accepted", b)
		}
		b[bit/8] ^= 1 << (bit % 8)
	}
}

func TestPlainJSONIsCompatible(t *testing.T) {
	for _, marshal := range []func(any) ([]byte, error){Marshal, json.Marshal} {
		for _, unmarshal := range []func([]byte, any) error{Unmarshal, json.Unmarshal} {
			var got vote
			if b, _ := marshal(vote{41, 2}); unmarshal(b, &got) != nil || got != (vote{41, 2}) {
				t.Errorf("%s is read as %v", b, got)
			}
		}
	}
}
