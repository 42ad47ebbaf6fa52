package vfs

import (
	"path"
	"slices"
)

// DurableClone returns the synced data of the files that survive every power failure under some path that keep accepts.
// They have their current names. keep must also accept their directories, and must not use m. The receiver is unchanged.
func (m *Mem) DurableClone(keep func(path string) bool) *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := NewMem()
	c.mu.root = m.mu.root.durableClone("/", keep)
	c.mu.used = c.mu.root.size()
	return c
}

func (n *node) durableClone(at string, keep func(string) bool) *node {
	if !n.isDir() {
		c := newFile()
		c.data = slices.Clone(n.synced[:min(len(n.synced), len(n.data))])
		c.synced = slices.Clone(c.data)
		return c
	}
	hasDurableName := map[*node]bool{}
	for name, child := range n.durable {
		if keep(path.Join(at, name)) {
			hasDurableName[child] = true
		}
	}
	c := newDir()
	for name, child := range n.names {
		if hasDurableName[child] && keep(path.Join(at, name)) {
			c.names[name] = child.durableClone(path.Join(at, name), keep)
		}
	}
	c.syncDir()
	return c
}
