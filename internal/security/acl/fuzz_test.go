package acl

import (
	"net/netip"
	"strings"
	"testing"
)

// FuzzPatterns checks that, for any resource names, authorization and filters agree with evaluating each ACL
// separately.
func FuzzPatterns(f *testing.F) {
	f.Add("let* !letters-secret letters *", "letters", "*")
	f.Add("a* ab* !abc* abd* **", "abd", "10.0.0.0/8")
	f.Add("!* \xff* \x00", "*", "::ffff:10.0.0.1")
	f.Add("* !", "", "10.0.0.1/33")
	f.Fuzz(func(t *testing.T, patterns, name, host string) {
		who := Client{"olga", netip.MustParseAddr("10.0.0.1")}
		network, err := ParseHost(host)
		there := host == Wildcard || err == nil && network.Contains(who.Host)
		filter := Filter{Type: Topic, Pattern: Matching, Name: &name, Operation: AnyOperation, Permission: AnyPermission}
		var rules []Rule
		said := map[Permission]bool{}
		for pattern := range strings.SplitSeq(patterns, " ") {
			pattern, denies := strings.CutPrefix(pattern, "!")
			r := rule(Allow, who.User, Read, Topic, pattern)
			if r.Host = host; denies {
				r.Permission = Deny
			}
			prefix, many := strings.CutSuffix(pattern, "*")
			about := pattern == name || many && strings.HasPrefix(name, prefix)
			if filter.Matches(&r) != about {
				t.Fatalf("the filter is wrong about %+v", r)
			}
			said[r.Permission] = said[r.Permission] || about && there
			rules = append(rules, r)
		}
		if v := (&Judge{Rules: new(List).With(rules...)}).Decide(who, Read, Topic, name); v.Allowed != (said[Allow] && !said[Deny]) {
			t.Errorf("allowed: %t, by %+v", v.Allowed, v.Rule)
		}
	})
}

func TestDecideAllocatesNothing(t *testing.T) {
	j := &Judge{Super: []string{"User:admin"}, Rules: rulesOf(rule(Allow, "olga", Read, Topic, "let*"), rule(Deny, "*", Read, Topic, "letters"))}
	if n := testing.AllocsPerRun(100, func() { j.Decide(Client{User: "olga"}, Read, Topic, "letters") }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
