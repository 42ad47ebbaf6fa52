package registry

import "github.com/tidwall/btree"

// The B-trees of a State are interfaces because the compiler would otherwise compile all of the generic trees again in
// each package that can reach a State.
type (
	versionTree interface {
		Set(v *Version) (previous *Version, replaced bool)
		Delete(key *Version) (*Version, bool)
		Items() []*Version
		Scan(each func(*Version) bool)
		Ascend(from *Version, each func(*Version) bool)
		Descend(from *Version, each func(*Version) bool)
	}
	sortedMap[V any] interface {
		Get(key string) (V, bool)
		Set(key string, value V) (previous V, replaced bool)
		Delete(key string) (V, bool)
		Keys() []string
	}
)

func cloneTree(t versionTree) versionTree { return t.(*btree.BTreeG[*Version]).Copy() }

func cloneMap[V any](m sortedMap[V]) sortedMap[V] { return m.(*btree.Map[string, V]).Copy() }
