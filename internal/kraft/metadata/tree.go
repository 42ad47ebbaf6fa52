package metadata

import "github.com/tidwall/btree"

// tree is a copy-on-write B-tree. It is an interface because the compiler would otherwise compile all of the generic
// tree again in each of the many packages that can reach an [Image].
type tree[T any] interface {
	Get(key T) (T, bool)
	Set(item T) (previous T, replaced bool)
	Delete(key T) (T, bool)
	Len() int
	Scan(each func(T) bool)
	Ascend(from T, each func(T) bool)
}

// btreeDegree is the B-tree degree. It keeps cloning a large image cheap.
const btreeDegree = 16

// newTree returns a B-tree without locks, which readers do not need because a published image is never modified.
func newTree[T any](less func(a, b T) bool) tree[T] {
	return btree.NewBTreeGOptions(less, btree.Options{Degree: btreeDegree, NoLocks: true})
}

func cloneTree[T any](t tree[T]) tree[T] { return t.(*btree.BTreeG[T]).Copy() }
