package main

import "testing"

// FuzzRulesOf: a rule that is taken is shown as it was typed.
func FuzzRulesOf(f *testing.F) {
	f.Add("olga", "read,write", "topic", "letters*", "10.0.0.0/8")
	f.Add("User:*", "all", "groups", "*", "")
	f.Add("", "alter", "cluster", "**", "::1")
	f.Fuzz(func(t *testing.T, user, operations, kind, name, from string) {
		rules, err := rulesOf([]string{user, operations, kind, name}, from)
		if (err == nil) == (len(rules) == 0) {
			t.Fatalf("%v, %v", rules, err)
		}
		for _, r := range rules {
			if r.Name == "" || named(&r) != name || sentence(&r) == "" {
				t.Errorf("%+v", r)
			}
		}
	})
}
