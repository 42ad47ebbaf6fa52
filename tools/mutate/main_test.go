package main

import (
	"regexp"
	"strings"
	"testing"
)

func TestUntestedConditionsSurvive(t *testing.T) {
	var out strings.Builder
	err := measure(options{[]string{"testdata/leap"}, 100, regexp.MustCompile(""), regexp.MustCompile("^$")}, &out)
	const want = `survives: leap.go isLeap: year < 0 is false
survives: leap.go isLeap: year%400 == 0 is false
testdata/leap: the tests catch 2 of 4 mutants
`
	if err == nil || out.String() != want {
		t.Errorf("got %v and\n%s", err, &out)
	}
}
