package acl

import (
	"net/netip"
	"sort"
	"strings"
)

// Judge is an authorizer that uses the cluster's ACLs and the broker's static settings.
type Judge struct {
	Rules *List
	Super []string // Super users, who may do everything.
	// AllowIfNoACL allows everyone access to resources that have no ACL (allow.everyone.if.no.acl.found).
	Open bool
}

// Client is the user and host to authorize.
type Client struct {
	User string
	Host netip.Addr
}

// Verdict is an authorization result.
type Verdict struct {
	Allowed bool
	Rule    *Rule // The deciding ACL, or nil.
}

// Decide authorizes a client's operation on a resource.
func (j *Judge) Decide(who Client, o Operation, t ResourceType, name string) Verdict {
	return j.decide(who, o, t, name, true)
}

// authorize implements Authorize. If withLiteral is false, it skips the literal ACLs for name and uses only prefixed
// and wildcard ones.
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

// AuthorizeAllTopics decides whether a client's permission on the cluster lets it create or delete any topic,
// regardless of topic ACLs. Deleting requires an explicit ACL. In Kafka a cluster without ACLs suffices if
// AllowIfNoACL is set, and then no topic ACL can prevent a deletion.
func (j *Judge) DecideAllTopics(who Client, o Operation) Verdict {
	if v := j.Decide(who, o, Cluster, ClusterName); o == Create || o == Delete && v.Rule != nil {
		return v
	}
	return Verdict{}
}

// DecideAny reports whether a client may perform an operation on at least one possible resource of a type.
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

// at returns the literal ACLs for a name, or nil.
func (l *List) at(t ResourceType, name string) *resource {
	if i, ok := l.find(t, Literal, name); ok {
		return l.resources[i]
	}
	return nil
}

// prefixOf returns the prefixed ACLs for the longest prefix of name that has any, or nil.
func (l *List) prefixOf(t ResourceType, name string) *resource {
	for {
		i, ok := l.find(t, Prefixed, name)
		if ok {
			return l.resources[i]
		}
		if i == 0 || l.resources[i-1].kind != t || l.resources[i-1].pattern != Prefixed {
			return nil
		}
		before := l.resources[i-1] // Any remaining prefix of name is also a prefix of this entry.
		name = name[:common(name, before.name)]
	}
}

// common returns the length of the common prefix of a and b.
func common(a, b string) int {
	n := min(len(a), len(b))
	for i := range n {
		if a[i] != b[i] {
			return i
		}
	}
	return n
}

// search collects the ACLs that match one authorization request.
type search struct {
	who         Client
	operation   Operation
	allow, deny *entry
	known       bool // The resource has an ACL, for any principal.
}

// look checks a resource pattern's ACLs for the user and for the wildcard user.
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
