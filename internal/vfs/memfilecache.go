package vfs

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
	return max(end-off, 0), !f.mem.mu.plain
}

func (f *memFile) Load(off, n int64) error {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	f.node.cache(off, n)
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
