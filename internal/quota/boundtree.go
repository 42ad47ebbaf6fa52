package quota

import "github.com/tidwall/btree"

// boundTree holds quotas by entity. It is an interface because the compiler would otherwise compile the generic tree
// again in each of the many packages that can reach [Limits].
type boundTree interface {
	get(e Entity) (float64, bool)
	// set reports whether the entity is new.
	set(e Entity, bound float64) bool
	// delete reports whether the entity was in the tree.
	delete(e Entity) bool
	len() int
	// clone returns a tree that shares the unchanged nodes. The original must not be changed afterwards.
	clone() boundTree
}

type entityBound struct {
	entity Entity
	bound  float64
}

type boundBTree struct{ items *btree.BTreeG[entityBound] }

// boundTreeDegree is small, because each change copies one node of every level.
const boundTreeDegree = 8

func newBoundTree() boundTree {
	less := func(a, b entityBound) bool { return a.entity.Compare(b.entity) < 0 }
	return boundBTree{btree.NewBTreeGOptions(less, btree.Options{Degree: boundTreeDegree, NoLocks: true})}
}

func (t boundBTree) get(e Entity) (float64, bool) {
	item, ok := t.items.Get(entityBound{entity: e})
	return item.bound, ok
}

func (t boundBTree) set(e Entity, bound float64) bool {
	_, replaced := t.items.Set(entityBound{e, bound})
	return !replaced
}

func (t boundBTree) delete(e Entity) bool {
	_, deleted := t.items.Delete(entityBound{entity: e})
	return deleted
}

func (t boundBTree) len() int { return t.items.Len() }

func (t boundBTree) clone() boundTree {
	original := *t.items // Copy writes to its receiver, and other goroutines may be using the tree.
	return boundBTree{original.Copy()}
}
