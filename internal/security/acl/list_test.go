package acl

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/model"
)

// Lists share their trees, so each one is compared with a plain slice after all later ones have been derived.
func TestDerivedListsKeepTheirACLs(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	order := func(a, b Binding) int { return cmp.Or(a.compareResource(&b), compare(&a, &b)) }
	lists, wanted := []*List{nil}, [][]Binding{nil}
	for step := range 100 {
		from := max(0, step-random.IntN(2))
		want, removed := slices.Clone(wanted[from]), map[model.UUID]bool{}
		var added []Binding
		for i := range 20 {
			b := newACL(Allow, fmt.Sprint(random.IntN(4)), Read, Topic+ResourceType(random.IntN(2)), fmt.Sprint(random.IntN(100)))
			b.ID, b.Pattern = model.UUID{byte(step), byte(i)}, Literal+Pattern(random.IntN(2))
			added = append(added, b)
			if at, exists := slices.BinarySearchFunc(want, b, order); !exists {
				want = slices.Insert(want, at, b)
			}
		}
		for range 5 {
			removed[want[random.IntN(len(want))].ID] = true
		}
		lists = append(lists, lists[from].With(added...).Without(removed))
		wanted = append(wanted, slices.DeleteFunc(want, func(b Binding) bool { return removed[b.ID] }))
	}
	for i, l := range lists {
		isEqual := slices.EqualFunc(slices.Collect(l.All()), wanted[i], func(a *Binding, b Binding) bool { return *a == b && l.Has(&b) })
		if !isEqual || l.Len() != len(wanted[i]) {
			t.Fatalf("list %d has %d ACLs that differ from the %d expected", i, l.Len(), len(wanted[i]))
		}
	}
}
