package protoschema

import (
	"strings"
	"testing"
)

// Brackets in comments and strings neither hide nesting nor count as nesting.
func TestNestingIgnoresCommentsAndStrings(t *testing.T) {
	for _, filler := range []string{"//}\n", "/*}*/", "/*/}*/", `s: "}" `, `s: '\'}' `, `s: "//" `, `s: "\\" `} {
		source := "option (o) = " + strings.Repeat("{ "+filler+"o: ", 2*maxNesting) + "1" + strings.Repeat("}", 2*maxNesting) + ";"
		if _, err := Compile(source, nil); err == nil || !strings.Contains(err.Error(), "nested too deeply") {
			t.Errorf("with %q: %.200v", filler, err)
		}
	}
	if _, err := Compile(`syntax = "proto3"; message A {} // `+strings.Repeat("{<", maxNesting), nil); err != nil {
		t.Error(err)
	}
}
