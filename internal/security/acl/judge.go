package acl

import (
	"net/netip"
	"sort"
	"strings"
)

// Judge decides by the rules of a cluster and what its broker was started with.
type Judge struct {
	Rules *List
	Super []string // Principals that may do everything.
	// Open says that everybody may do what no rule is about.
	Open bool
}

// Client is who wants something.
type Client struct {
	User string
	Host netip.Addr
}

// Verdict is what a Judge decides.
type Verdict struct {
	Allowed bool
	Rule    *Rule // That decided it; nil where none did.
}

// Decide tells whether a client may do something to a resource.
func (j *Judge) Decide(who Client, o Operation, t ResourceType, name string) Verdict {
	return j.decide(who, o, t, name, true)
}

// decide is Decide, with the rules of the name itself or only with those of many names.
func (j *Judge) decide(who Client, o Operation, t ResourceType, name string, itself bool) Verdict {
	if j.isSuper(who.User) {
		return Verdict{Allowed: true}
	}
	s := search{who: who, operation: o}
	if l := j.Rules; l != nil {
		if itself {
			s.look(l.at(t, name))
		}
		for r := l.prefixOf(t, name); r != nil; r = l.prefixOf(t, r.name[:len(r.name)-1]) {
			s.look(r)
			if r.name == "" {
				break
			}
		}
		if name != Wildcard {
			s.look(l.at(t, Wildcard))
		}
	}
	switch {
	case s.deny != nil:
		return Verdict{false, &s.deny.Rule}
	case s.allow != nil:
		return Verdict{true, &s.allow.Rule}
	}
	return Verdict{Allowed: j.Open && !s.known}
}

func (j *Judge) isSuper(user string) bool {
	for _, p := range j.Super {
		if compareUser(p, user) == 0 {
			return true
		}
	}
	return false
}

// DecideAllTopics tells whether a client may create or delete every topic, whatever rules about topics say, because it may
// do that to the cluster. To delete takes a rule: in Kafka an open cluster will do, and then no rule keeps a topic.
func (j *Judge) DecideAllTopics(who Client, o Operation) Verdict {
	if v := j.Decide(who, o, Cluster, ClusterName); o == Create || o == Delete && v.Rule != nil {
		return v
	}
	return Verdict{}
}

// DecideAny tells whether there may be a resource of a type to which a client may do
// something.
func (j *Judge) DecideAny(who Client, o Operation, t ResourceType) bool {
	if v := j.Decide(who, o, t, ""); v.Allowed || v.Rule != nil || j.Rules == nil {
		return v.Allowed
	}
	i, _ := j.Rules.find(t, 0, "")
	for _, r := range j.Rules.resources[i:] {
		if r.kind != t {
			break
		}
		s := search{who: who, operation: o}
		if s.look(r); s.allow != nil && s.deny == nil && j.decide(who, o, t, r.name, r.pattern == Literal).Allowed {
			return true
		}
	}
	return false
}

// at returns the rules about a name, or nil.
func (l *List) at(t ResourceType, name string) *resource {
	if i, ok := l.find(t, Literal, name); ok {
		return l.resources[i]
	}
	return nil
}

// prefixOf returns the rules about the longest prefix of a name that has any, or nil.
func (l *List) prefixOf(t ResourceType, name string) *resource {
	for {
		i, ok := l.find(t, Prefixed, name)
		if ok {
			return l.resources[i]
		}
		if i == 0 || l.resources[i-1].kind != t || l.resources[i-1].pattern != Prefixed {
			return nil
		}
		before := l.resources[i-1] // All prefixes of the name that are left are prefixes of this one, too.
		name = name[:common(name, before.name)]
	}
}

// common is how many bytes two texts begin with alike.
func common(a, b string) int {
	n := min(len(a), len(b))
	for i := range n {
		if a[i] != b[i] {
			return i
		}
	}
	return n
}

// search is what rules say of one question.
type search struct {
	who         Client
	operation   Operation
	allow, deny *entry
	known       bool // There is a rule about the resource, whomever it is for.
}

// look looks through the rules about some names: those of the user, and of everybody.
func (s *search) look(r *resource) {
	if r == nil {
		return
	}
	s.known = true
	s.lookFor(r.rules, s.who.User)
	if s.who.User != Wildcard {
		s.lookFor(r.rules, Wildcard)
	}
}

func (s *search) lookFor(rules []*entry, user string) {
	i := sort.Search(len(rules), func(i int) bool { return compareUser(rules[i].Principal, user) >= 0 })
	for _, e := range rules[i:] {
		if compareUser(e.Principal, user) != 0 {
			return
		}
		if !e.covers(s.operation) || e.Host != Wildcard && !e.network.Contains(s.who.Host) {
			continue
		}
		switch {
		case e.Permission == Deny && s.deny == nil:
			s.deny = e
		case e.Permission == Allow && s.allow == nil:
			s.allow = e
		}
	}
}

// compareUser is strings.Compare(principal, Principal(user)).
func compareUser(principal, user string) int {
	n := min(len(principal), len(userType))
	if c := strings.Compare(principal[:n], userType); c != 0 {
		return c
	}
	return strings.Compare(principal[n:], user)
}
