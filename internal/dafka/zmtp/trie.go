package zmtp

import (
	"bytes"
	"slices"
	"strings"
)

// trie is a radix tree that maps prefixes to values. Finding all prefixes of a topic takes time proportional to the
// topic's length, regardless of how many prefixes there are or how an attacker chose them. The zero trie is empty.
type trie[T any] struct{ root node[T] }

type node[T any] struct {
	label    string // The bytes on the edge from the parent to this node; empty for the root.
	firsts   []byte // The first byte of each child's label.
	children []*node[T]
	used     bool // This exact prefix is in the trie.
	value    T
}

// step descends one node toward a topic whose unmatched remainder is rest. It returns nil if no child matches. To
// visit all prefixes of a topic:
//
//	for n, rest := &t.root, topic; n != nil; n, rest = n.step(rest) {
func (n *node[T]) step(rest []byte) (*node[T], []byte) {
	if len(rest) == 0 {
		return nil, nil
	}
	c := n.child(rest[0])
	if c == nil || len(rest) < len(c.label) || string(rest[:len(c.label)]) != c.label {
		return nil, nil
	}
	return c, rest[len(c.label):]
}

func (n *node[T]) child(first byte) *node[T] {
	if i := bytes.IndexByte(n.firsts, first); i >= 0 {
		return n.children[i]
	}
	return nil
}

// matches reports whether the trie contains a prefix of topic.
func (t *trie[T]) matches(topic []byte) bool {
	for n, rest := &t.root, topic; n != nil; n, rest = n.step(rest) {
		if n.used {
			return true
		}
	}
	return false
}

// at returns a pointer to the value for prefix, inserting it if needed.
func (t *trie[T]) at(prefix string) *T {
	n := &t.root
	for prefix != "" {
		c := n.child(prefix[0])
		if c == nil {
			c = &node[T]{label: strings.Clone(prefix)}
			n.firsts = append(n.firsts, prefix[0])
			n.children = append(n.children, c)
			n = c
			break
		}
		same := commonPrefixLen(c.label, prefix)
		if same < len(c.label) {
			c.split(same)
		}
		n, prefix = c, prefix[same:]
	}
	n.used = true
	return &n.value
}

// split cuts n's label after size bytes and moves the rest of n into a new child.
func (n *node[T]) split(size int) {
	lower := *n
	lower.label = n.label[size:]
	*n = node[T]{label: n.label[:size], firsts: []byte{lower.label[0]}, children: []*node[T]{&lower}}
}

// commonPrefixLen returns the length of the common prefix of a and b.
func commonPrefixLen(a, b string) int {
	i := 0
	for i < len(a) && i < len(b) && a[i] == b[i] {
		i++
	}
	return i
}

// get returns a pointer to the value for prefix, or nil if it is absent.
func (t *trie[T]) get(prefix string) *T {
	n := &t.root
	for prefix != "" {
		c := n.child(prefix[0])
		if c == nil || !strings.HasPrefix(prefix, c.label) {
			return nil
		}
		n, prefix = c, prefix[len(c.label):]
	}
	if !n.used {
		return nil
	}
	return &n.value
}

// remove deletes prefix and prunes unused nodes.
func (t *trie[T]) remove(prefix string) { t.root.remove(prefix) }

// remove deletes prefix below n and reports whether n can be pruned.
func (n *node[T]) remove(prefix string) bool {
	if prefix == "" {
		var zero T
		n.used, n.value = false, zero
	} else if c := n.child(prefix[0]); c != nil && strings.HasPrefix(prefix, c.label) {
		if c.remove(prefix[len(c.label):]) {
			i := bytes.IndexByte(n.firsts, prefix[0])
			n.firsts = slices.Delete(n.firsts, i, i+1)
			n.children = slices.Delete(n.children, i, i+1)
		} else {
			c.join()
		}
	}
	return !n.used && len(n.children) == 0
}

// join merges n with its only child if n holds no value.
func (n *node[T]) join() {
	if n.used || len(n.children) != 1 {
		return
	}
	c := n.children[0]
	label := n.label + c.label
	*n = *c
	n.label = label
}
