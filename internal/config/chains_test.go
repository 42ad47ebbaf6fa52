package config

import (
	"strings"
	"testing"
)

// Errors say what is wrong with a chain, and name both of two overlapping chains.
func TestParseChains(t *testing.T) {
	f := func(text, wrong string) {
		t.Helper()
		all, err := ParseChains(strings.Split(text, ","))
		switch {
		case wrong == "" && err != nil || wrong != "" && (err == nil || !strings.Contains(err.Error(), wrong)):
			t.Errorf("%s: %v, want %q", text, err, wrong)
		case err == nil:
			var again []string
			for _, c := range all {
				again = append(again, c.String())
			}
			if got := strings.Join(again, ","); got != text {
				t.Errorf("%s became %s", text, got)
			}
		}
	}
	f("a:1-2-3:a:m,z:3:m:", "")
	f("all:7::", "")
	f("a:1:a:n,z:3:m:", "chains a and z overlap")
	f("z:3:m:,a:1::", "chains z and a overlap")
	f("a:1:a:b,a:2:c:d", "chain a is defined twice")
	f("a:1-1:a:b", "node 1 is listed twice")
	f("a:x:a:b", `node "x"`)
	f("a::a:b", `node ""`)
	f(":1:a:b", "no name")
	f("a:1:b:a", "before it begins")
	f("a:1:b", "want name:nodes:from:to")
	if _, err := ParseChain("a:1::b,c"); err == nil || !strings.Contains(err.Error(), "comma") {
		t.Errorf("a border with a comma: %v", err)
	}
}
