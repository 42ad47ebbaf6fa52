package acl

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/model"
)

// List holds a cluster's ACLs. It is immutable; nil is empty.
type List struct {
	resources []*resource // Sorted.
	count     int
}

// resource holds the ACLs of one resource pattern, sorted by compare.
type resource struct {
	kind    ResourceType
	pattern Pattern
	name    string
	entries []*entry
}

func (r *resource) compare(t ResourceType, p Pattern, name string) int {
	switch {
	case r.kind != t:
		return cmp.Compare(r.kind, t)
	case r.pattern != p:
		return cmp.Compare(r.pattern, p)
	}
	return strings.Compare(r.name, name)
}

// entry is an ACL with its parsed host.
type entry struct {
	Binding
	network netip.Prefix // Matches nothing if the host is not an address or network.
}

// Len returns the number of ACLs.
func (l *List) Len() int {
	if l == nil {
		return 0
	}
	return l.count
}

// All iterates over the ACLs, ordered by resource pattern.
func (l *List) All() iter.Seq[*Binding] {
	return func(yield func(*Binding) bool) {
		for e := range l.entries() {
			if !yield(&e.Binding) {
				return
			}
		}
	}
}

func (l *List) entries() iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		if l == nil {
			return
		}
		for _, r := range l.resources {
			for _, e := range r.entries {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// find returns the index at which a resource is or would be inserted, and whether it exists.
func (l *List) find(t ResourceType, p Pattern, name string) (int, bool) {
	low, high := 0, len(l.resources)
	for low < high {
		mid := int(uint(low+high) >> 1)
		switch c := l.resources[mid].compare(t, p, name); {
		case c == 0:
			return mid, true
		case c < 0:
			low = mid + 1
		default:
			high = mid
		}
	}
	return low, false
}

// With returns a list with the given ACLs added. Duplicates of existing ACLs are ignored.
func (l *List) With(acls ...Binding) *List {
	all := make([]*entry, 0, l.Len()+len(acls))
	for r := range l.entries() {
		all = append(all, r)
	}
	for _, r := range acls {
		e := &entry{Binding: r}
		if r.Host != Wildcard {
			e.network, _ = ParseHost(r.Host)
		}
		all = append(all, e)
	}
	slices.SortStableFunc(all, func(a, b *entry) int { return cmp.Or(a.compareResource(&b.Binding), compare(&a.Binding, &b.Binding)) })
	return listOf(slices.CompactFunc(all, func(a, b *entry) bool {
		return a.compareResource(&b.Binding) == 0 && compare(&a.Binding, &b.Binding) == 0
	}))
}

// listOf builds a List from sorted entries.
func listOf(all []*entry) *List {
	l := &List{count: len(all)}
	for len(all) > 0 {
		n := slices.IndexFunc(all, func(e *entry) bool { return e.compareResource(&all[0].Binding) != 0 })
		if n < 0 {
			n = len(all)
		}
		l.resources = append(l.resources, &resource{all[0].Type, all[0].Pattern, all[0].Name, all[:n:n]})
		all = all[n:]
	}
	return l
}

// Has reports whether the list has an ACL equal to r, ignoring IDs.
func (l *List) Has(r *Binding) bool {
	if l == nil {
		return false
	}
	i, ok := l.find(r.Type, r.Pattern, r.Name)
	return ok && slices.ContainsFunc(l.resources[i].entries, func(e *entry) bool { return compare(&e.Binding, r) == 0 })
}

// Without returns a list without the ACLs that have the given IDs.
func (l *List) Without(ids map[model.UUID]bool) *List {
	var left []*entry
	for e := range l.entries() {
		if !ids[e.ID] {
			left = append(left, e)
		}
	}
	return listOf(left)
}

// Filter selects ACLs. Nil fields and the Any values match everything.
type Filter struct {
	Type                  ResourceType
	Pattern               Pattern
	Name, Principal, Host *string
	Operation             Operation
	Permission            Permission
}

// Matches reports whether the filter selects an ACL.
func (f *Filter) Matches(r *Binding) bool {
	is := func(want *string, has string) bool { return want == nil || *want == has }
	return (f.Type == AnyResource || f.Type == r.Type) && f.matchesName(r) && is(f.Principal, r.Principal) && is(f.Host, r.Host) &&
		(f.Operation == AnyOperation || f.Operation == r.Operation) && (f.Permission == AnyPermission || f.Permission == r.Permission)
}

func (f *Filter) matchesName(r *Binding) bool {
	switch {
	case f.Pattern != AnyPattern && f.Pattern != Matching && f.Pattern != r.Pattern:
		return false
	case f.Name == nil || *f.Name == r.Name:
		return true
	case f.Pattern != Matching:
		return false
	case r.Pattern == Prefixed:
		return strings.HasPrefix(*f.Name, r.Name)
	}
	return r.Name == Wildcard
}
