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

func (f *memFile) OutsideWrite() int64 {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	return f.node.writes - f.knownWrites
}

// countWriteLocked records a modification through this file.
func (f *memFile) countWriteLocked() {
	f.node.writes++
	f.knownWrites++
}
