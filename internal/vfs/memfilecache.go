package vfs

import (
	"maps"
	"syscall"
)

// In a Mem, every page is cached until Evict is called for it, and again once it has been read or written.

func (f *memFile) Cached(off, n int64) (int64, bool) {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	end := min(off+n, int64(len(f.node.data)))
	for p := off / pageSize; len(f.node.evicted) > 0 && p*pageSize < end; p++ {
		if f.node.evicted[p] {
			end = p * pageSize
		}
	}
	return max(f.node.readableEnd(off, end)-off, 0), f.mem.mu.capabilities.SeesCache
}

func (f *memFile) Load(off, n int64) error {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	f.node.cache(off, n)
	if f.node.readableEnd(off, off+n) < off+n {
		return pathError(opRead, f.name, syscall.EIO)
	}
	return f.checkLocked("load")
}

func (n *node) cache(off, bytes int64) {
	for p := off / pageSize; len(n.evicted) > 0 && p*pageSize < off+bytes; p++ {
		delete(n.evicted, p)
	}
}

// memReadahead is how many bytes past a read are cached too if the read finds an evicted page.
const memReadahead = 128 << 10

// noteReadLocked caches the pages of a read.
func (f *memFile) noteReadLocked(off, n int64) {
	before := len(f.node.evicted)
	if f.node.cache(off, n); len(f.node.evicted) < before {
		f.node.cache(off+n, memReadahead)
		f.diskReads++
	}
}

func (f *memFile) Evict(off, n int64) {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if f.node.evicted == nil {
		f.node.evicted = map[int64]bool{}
	}
	for p := (off + pageSize - 1) / pageSize; p*pageSize < min(off+n, int64(len(f.node.data))); p++ {
		f.node.evicted[p] = true
	}
}

func (f *memFile) Version() int64 {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	return f.node.writes - f.knownWrites + f.diskReads
}

// countWriteLocked records a modification through this file.
func (f *memFile) countWriteLocked() {
	f.node.writes++
	f.knownWrites++
}

// SetUnreadable makes the page at an offset of a file fail with EIO, as after a bad sector or a wrong checksum on Btrfs. The
// damage survives crashes. It ends when all of the page is overwritten or truncated.
func (m *Mem) SetUnreadable(name string, off int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.findLocked("damage", name)
	if err == nil {
		n.unreadable = map[int64]bool{off / pageSize: true}
	}
	return err
}

// readableEnd returns the position in [from, to] up to which reads succeed.
func (n *node) readableEnd(from, to int64) int64 {
	for page := range n.unreadable {
		if (page+1)*pageSize > from {
			to = min(to, max(from, page*pageSize))
		}
	}
	return to
}

// overwriteUnreadable returns the position in [from, to] up to which a write succeeds. The kernel has to read a page that
// the write does not cover entirely, even if the file ends within the written bytes.
func (n *node) overwriteUnreadable(from, to int64) int64 {
	maps.DeleteFunc(n.unreadable, func(page int64, _ bool) bool { return from <= page*pageSize && (page+1)*pageSize <= to })
	return n.readableEnd(from, to)
}
