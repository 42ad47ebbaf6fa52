package browse

import (
	"bytes"
	"testing"
)

func TestLowerASCIIChangesOnlyCapitals(t *testing.T) {
	for shift := range 9 { // Test each byte value at each position in an 8-byte word, and in the bytes after the last word.
		all := make([]byte, 256+shift)
		for i := range all {
			all[i] = byte(i + shift)
		}
		got := bytes.Clone(all)
		lowerASCII(got)
		for i, c := range all {
			if 'A' <= c && c <= 'Z' {
				c += 'a' - 'A'
			}
			if got[i] != c {
				t.Fatalf("%#x becomes %#x", all[i], got[i])
			}
		}
	}
}

func TestSearchIgnoresCase(t *testing.T) {
	for _, c := range []struct {
		text, in string
		want     bool
	}{
		{"castle", "The CASTLE hill", true},
		{"Castle", "\xff\x00castle", true},
		{"castle", "cast le", false},
		{"ÄRGER", "kein ärger", true},
		{"ärger", "\xffKEIN ÄRGER", true},
		{"ärger", "arger", false},
		{"замок", "ЗАМОК", true},
		{"ЗаМоК", "зАмОк ЗАМ", true},
		{"οδός", "ΟΔΌΣ", true},
		{"straße", "STRAẞE", true},
		{"İzmir", "İZMİR", true},
		{"замок", "ЗАМЕК", false},
		{"城", "a城b", true},
	} {
		in := []byte(c.in)
		if got := NewSearch(c.text).In(in); got != c.want || string(in) != c.in {
			t.Errorf("%q in %q: %v, and the input is now %q", c.text, c.in, got, in)
		}
	}
}
