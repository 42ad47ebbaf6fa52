package acl

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/model"
)

func rule(p Permission, user string, o Operation, t ResourceType, name string) Rule {
	r := Rule{Type: t, Pattern: Literal, Name: name, Principal: Principal(user), Host: Wildcard, Operation: o, Permission: p}
	if prefix, ok := strings.CutSuffix(name, "*"); ok && prefix != "" {
		r.Pattern, r.Name = Prefixed, prefix
	}
	return r
}

func rulesOf(rules ...Rule) (l *List) {
	for i, r := range rules {
		r.ID = model.UUID{0: byte(i >> 8), 1: byte(i), 2: 1}
		l = l.With(r)
	}
	return l
}

func TestDecide(t *testing.T) {
	t.Parallel()
	home := Client{"olga", netip.MustParseAddr("127.0.0.1")}
	inNet := rule(Allow, "olga", Read, Topic, "net")
	inNet.Host = "10.1.0.0/16"
	six := rule(Allow, "olga", Read, Topic, "six")
	six.Host = "0:0:0:0:0:0:0:1"
	j := &Judge{Super: []string{"User:root", "User:admin"}, Rules: rulesOf(
		rule(Allow, "olga", Read, Topic, "letters*"),
		rule(Deny, "olga", Read, Topic, "letters-secret"),
		rule(Deny, "olga", All, Topic, "letters-old*"),
		rule(Allow, "*", Write, Topic, "wall"),
		rule(Allow, "olga", AlterConfigs, Topic, "*"),
		rule(Deny, "olga", Write, Topic, "wall-2"),
		rule(Allow, "olga", Write, Topic, "wall-2"),
		inNet, six,
	)}
	for _, x := range []struct {
		who  Client
		o    Operation
		name string
		want bool
	}{
		{home, Read, "letters", true},
		{home, Read, "letters-new", true},
		{home, Read, "letter", false},
		{home, Read, "letters-secret", false},
		{home, Describe, "letters-secret", true}, // Denying Read does not deny Describe.
		{home, Describe, "letters-old-1", false},
		{home, Read, "letters-old-1", false},
		{home, Write, "letters", false},
		{home, Write, "wall", true},
		{Client{"nobody", home.Host}, Write, "wall", true},
		{Client{"nobody", home.Host}, Read, "wall", false},
		{home, Describe, "wall", true},
		{home, Write, "wall-2", false},
		{home, DescribeConfigs, "anything", true},
		{home, Describe, "anything", false},
		{Client{"root", home.Host}, Delete, "letters-old", true},
		{Client{"admin", home.Host}, Delete, "letters-old", true},
		{home, Read, "net", false},
		{Client{"olga", netip.MustParseAddr("10.1.2.3")}, Read, "net", true},
		{Client{"olga", netip.MustParseAddr("10.2.2.3")}, Read, "net", false},
		{Client{"olga", netip.MustParseAddr("::1")}, Read, "six", true},
	} {
		if got := j.Decide(x.who, x.o, Topic, x.name); got.Allowed != x.want {
			t.Errorf("%s, operation %d on %s: %+v, want %t", x.who.User, x.o, x.name, got, x.want)
		}
	}
	if j.Decide(home, Read, Group, "letters").Allowed {
		t.Error("a topic ACL applies to groups")
	}
}

func TestOpenWithoutRules(t *testing.T) {
	t.Parallel()
	who := Client{"olga", netip.MustParseAddr("127.0.0.1")}
	j := &Judge{Open: true, Rules: rulesOf(rule(Allow, "else", Read, Topic, "letters"))}
	if !j.Decide(who, Read, Topic, "free").Allowed || j.Decide(who, Read, Topic, "letters").Allowed {
		t.Error("allow.everyone.if.no.acl.found should apply only to resources without an ACL")
	}
	if !(&Judge{Open: true}).DecideAny(who, Write, Topic) || (&Judge{}).DecideAny(who, Write, Topic) {
		t.Error("wrong result for an empty ACL list")
	}
}

func TestDecideAny(t *testing.T) {
	t.Parallel()
	who := Client{"olga", netip.MustParseAddr("127.0.0.1")}
	for _, x := range []struct {
		rules []Rule
		want  bool
	}{
		{[]Rule{rule(Allow, "olga", Write, Topic, "a")}, true},
		{[]Rule{rule(Allow, "else", Write, Topic, "a")}, false},
		{[]Rule{rule(Allow, "olga", Write, Group, "a")}, false},
		{[]Rule{rule(Allow, "olga", Write, Topic, "a"), rule(Deny, "olga", Write, Topic, "a")}, false},
		{[]Rule{rule(Allow, "olga", Write, Topic, "ab"), rule(Deny, "*", All, Topic, "a*")}, false},
		{[]Rule{rule(Allow, "olga", Write, Topic, "ab*"), rule(Deny, "olga", Write, Topic, "a*")}, false},
		{[]Rule{rule(Allow, "olga", Write, Topic, "ab*"), rule(Deny, "olga", Write, Topic, "ab")}, true},
		{[]Rule{rule(Allow, "olga", Write, Topic, "*"), rule(Deny, "olga", Write, Topic, "a*")}, true},
		{[]Rule{rule(Allow, "olga", Write, Topic, "a"), rule(Deny, "olga", Write, Topic, "*")}, false},
	} {
		if got := (&Judge{Rules: rulesOf(x.rules...)}).DecideAny(who, Write, Topic); got != x.want {
			t.Errorf("%+v: %t", x.rules, got)
		}
	}
}

// The indexed search agrees with a linear scan of all ACLs.
func TestLikeEachInTurn(t *testing.T) {
	t.Parallel()
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 1))
		name := func() string {
			b := make([]byte, random.IntN(5))
			for i := range b {
				b[i] = "ab"[random.IntN(2)]
			}
			return string(b)
		}
		var rules []Rule
		for range random.IntN(30) {
			r := rule(Deny+Permission(random.IntN(2)), []string{"olga", "olg", "*"}[random.IntN(3)], Read, Topic+ResourceType(random.IntN(2)), name()+"x")
			if r.Name = strings.TrimSuffix(r.Name, "x"); random.IntN(2) == 0 {
				r.Pattern = Prefixed
			} else if random.IntN(5) == 0 {
				r.Name = Wildcard
			}
			rules = append(rules, r)
		}
		l := rulesOf(rules...)
		for range 20 {
			x := name()
			var allow, deny bool
			for _, r := range rules {
				about := r.Pattern == Prefixed && strings.HasPrefix(x, r.Name) || r.Pattern == Literal && (r.Name == x || r.Name == Wildcard)
				if r.Type != Topic || !about || r.Principal == Principal("olg") {
					continue
				}
				allow, deny = allow || r.Permission == Allow, deny || r.Permission == Deny
			}
			if got := (&Judge{Rules: l}).Decide(Client{User: "olga"}, Read, Topic, x).Allowed; got != (allow && !deny) {
				t.Fatalf("seed %d, %q: %t, ACLs %+v", seed, x, got, rules)
			}
		}
	}
}

func TestListIsImmutable(t *testing.T) {
	t.Parallel()
	one, two := rule(Allow, "olga", Read, Topic, "a"), rule(Deny, "olga", Read, Topic, "a")
	l := rulesOf(one, two)
	if same := l.With(one); same.Len() != 2 || !l.Has(&one) {
		t.Errorf("%d ACLs after adding a duplicate", same.Len())
	}
	less := l.Without(map[model.UUID]bool{{1: 1, 2: 1}: true})
	if less.Len() != 1 || l.Len() != 2 || less.Has(&two) || !l.Has(&two) {
		t.Error("the original list was modified")
	}
	if none := less.Without(map[model.UUID]bool{{2: 1}: true}); none.Len() != 0 || len(slices.Collect(none.All())) != 0 {
		t.Error("the list is not empty")
	}
}

func TestFilter(t *testing.T) {
	t.Parallel()
	l := rulesOf(rule(Allow, "olga", Read, Topic, "letters"), rule(Allow, "olga", Read, Topic, "let*"), rule(Allow, "olga", Read, Topic, "*"), rule(Deny, "ivan", Write, Group, "letters"))
	for want, f := range map[string]Filter{
		"*,letters,let,letters": {Type: AnyResource, Pattern: AnyPattern},
		"*,letters,let":         {Type: Topic, Pattern: Matching, Name: new("letters")},
		"letters":               {Type: Topic, Pattern: AnyPattern, Name: new("letters")},
		"let":                   {Type: AnyResource, Pattern: Prefixed},
	} {
		f.Operation, f.Permission = AnyOperation, AnyPermission
		var got []string
		for r := range l.All() {
			if f.Matches(r) {
				got = append(got, r.Name)
			}
		}
		if strings.Join(got, ",") != want {
			t.Errorf("%+v: %q", f, got)
		}
	}
}

// BenchmarkAuthorize measures authorization with 10,000 ACLs.
func BenchmarkDecide(b *testing.B) {
	var rules []Rule
	for i := range 10_000 {
		r := rule(Allow, fmt.Sprint("user-", i%100), Read, Topic, fmt.Sprint("topic-", i/2))
		if i%2 == 0 {
			r.Pattern = Prefixed
		}
		r.ID = model.UUID{0: byte(i), 1: byte(i >> 8), 2: 1}
		rules = append(rules, r)
	}
	j := &Judge{Rules: new(List).With(rules...)}
	who := Client{"user-77", netip.MustParseAddr("127.0.0.1")}
	b.ReportAllocs()
	for b.Loop() {
		if !j.Decide(who, Read, Topic, "topic-38").Allowed {
			b.Fatal("denied")
		}
	}
}

// An explicit cluster ACL lets a user delete every topic. The absence of cluster ACLs does not.
func TestAllTopics(t *testing.T) {
	j, olga := Judge{Open: true}, Client{User: "olga"}
	f := func(o Operation, want bool) {
		t.Helper()
		if got := j.DecideAllTopics(olga, o).Allowed; got != want {
			t.Errorf("%s: %t", o, got)
		}
	}
	f(Create, true)
	f(Delete, false)
	j.Rules = j.Rules.With(Rule{Type: Cluster, Pattern: Literal, Name: ClusterName, Principal: "User:olga", Host: Wildcard, Operation: All, Permission: Allow})
	f(Delete, true)
	f(Read, false)
}
