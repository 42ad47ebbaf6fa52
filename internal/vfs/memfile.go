package vfs

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"maps"
	"sync"
	"syscall"
)

type memFile struct {
	mem   *Mem
	node  *node
	name  string
	write bool
	// closed and knownWrites are guarded by m.mu. knownWrites counts the modifications before the open and through this file.
	closed      bool
	knownWrites int64
	diskReads   int64 // The reads that found an evicted page. Guarded by m.mu.
}

func (f *memFile) checkLocked(op string) error {
	if f.closed {
		return pathError(op, f.name, fs.ErrClosed)
	}
	return nil
}

func (f *memFile) ReadAt(p []byte, off int64) (int, error) {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if err := f.checkLocked("read"); err != nil {
		return 0, err
	}
	if off >= int64(len(f.node.data)) {
		return 0, io.EOF
	}
	end := min(off+int64(len(p)), int64(len(f.node.data)))
	n := copy(p, f.node.data[off:f.node.readableEnd(off, end)])
	f.noteReadLocked(off, int64(n))
	if off+int64(n) < end {
		return n, pathError(opRead, f.name, syscall.EIO)
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (f *memFile) WriteAt(p []byte, off int64) (int, error) {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if err := f.checkLocked("write"); err != nil {
		return 0, err
	}
	if !f.write {
		return 0, pathError("write", f.name, syscall.EBADF)
	}
	writable := int(f.node.overwriteUnreadable(off, off+int64(len(p))) - off)
	n := writable
	if grow := off + int64(n) - int64(len(f.node.data)); grow > 0 && f.mem.mu.capacity > 0 {
		if short := grow - (f.mem.mu.capacity - f.mem.mu.used); short > 0 {
			n = max(0, n-int(short))
		}
	}
	if n > 0 {
		if f.node.blank && !bytes.HasPrefix(zeros(), p) {
			f.node.unshare()
		}
		f.mem.resizeLocked(f.node, max(len(f.node.data), int(off)+n))
		if !f.node.blank {
			copy(f.node.data[off:], p[:n])
		}
		f.node.touch(int(off), int(off)+n)
		f.node.cache(off, int64(n))
		f.countWriteLocked()
	}
	if n < writable {
		return n, pathError("write", f.name, syscall.ENOSPC)
	} else if n < len(p) {
		return n, pathError(opRead, f.name, syscall.EIO)
	}
	return n, nil
}

// maxBlank is the size up to which a file can be blank. It covers the reserve file of a data directory.
const maxBlank = 16 << 20

// zeros returns the contents that all blank files share. They are never written.
var zeros = sync.OnceValue(func() []byte { return make([]byte, maxBlank) })

// unshare gives a blank file memory of its own.
func (n *node) unshare() {
	if n.blank {
		n.data, n.synced, n.blank = make([]byte, len(n.data)), make([]byte, len(n.synced)), false
	}
}

// touch marks the pages of [from, to) as not synced.
func (n *node) touch(from, to int) {
	for p := from / pageSize; p*pageSize < to; p++ {
		n.dirty[p] = struct{}{}
	}
}

// resizeLocked changes the length of a file. Truncated bytes read as zeros if the file grows again.
func (m *Mem) resizeLocked(n *node, size int) {
	old := len(n.data)
	m.mu.used += int64(size - old)
	n.modTime = m.mu.now()
	maps.DeleteFunc(n.unreadable, func(page int64, _ bool) bool { return page*pageSize >= int64(size) })
	if size > maxBlank {
		n.unshare()
	}
	switch {
	case n.blank:
		n.data = zeros()[:size]
	case size <= old:
		clear(n.data[size:])
		n.data = n.data[:size]
	default:
		n.data = append(n.data, make([]byte, size-old)...)
	}
	if size != old && !n.blank { // The pages of a blank file are the same whether or not they are synced.
		n.touch(min(size, old), max(size, old))
	}
}

func (f *memFile) Truncate(size int64) error {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if err := f.checkLocked("truncate"); err != nil {
		return err
	}
	f.mem.resizeLocked(f.node, int(size))
	f.countWriteLocked()
	return nil
}

func (f *memFile) Sync() error {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if err := f.checkLocked("sync"); err != nil {
		return err
	}
	f.node.syncData()
	return nil
}

func (n *node) syncData() {
	if n.blank {
		n.synced = n.data
		clear(n.dirty)
		return
	}
	if len(n.synced) < len(n.data) {
		n.synced = append(n.synced, make([]byte, len(n.data)-len(n.synced))...)
	}
	n.synced = n.synced[:len(n.data)]
	for p := range n.dirty {
		if at := p * pageSize; at < len(n.data) {
			copy(n.synced[at:], n.data[at:min(at+pageSize, len(n.data))])
		}
	}
	clear(n.dirty)
}

func (f *memFile) failWriteback() {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	f.node.failWriteback()
}

// failWriteback marks the dirty pages of a file, or of all files in a tree, clean without writing them.
func (n *node) failWriteback() {
	clear(n.dirty)
	for _, c := range n.names {
		c.failWriteback()
	}
}

func (f *memFile) Size() (int64, error) {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	return int64(len(f.node.data)), f.checkLocked("size")
}

func (f *memFile) Allocate(n int64) error {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if f.mem.mu.cannotAllocate {
		return pathError("allocate", f.name, errors.ErrUnsupported)
	}
	grow := n - int64(len(f.node.data))
	if grow <= 0 {
		return f.checkLocked("allocate")
	}
	if f.mem.mu.capacity > 0 && grow > f.mem.mu.capacity-f.mem.mu.used {
		return pathError("allocate", f.name, syscall.ENOSPC)
	}
	if len(f.node.data) == 0 && len(f.node.synced) == 0 {
		f.node.blank = true
	}
	f.mem.resizeLocked(f.node, int(n))
	return nil
}

// WriteOut does nothing, because writeback does not make data durable.
func (f *memFile) WriteOut(int64, int64, bool) error {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	return f.checkLocked("write out")
}

// Reserve reserves nothing, but fails if the space is not available.
func (f *memFile) Reserve(n int64) error {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if more := n - int64(len(f.node.data)); f.mem.mu.capacity > 0 && more > f.mem.mu.capacity-f.mem.mu.used {
		return pathError("reserve", f.name, syscall.ENOSPC)
	}
	return f.checkLocked("reserve")
}

func (f *memFile) Fd() (uintptr, bool) { return 0, false }

func (f *memFile) Close() error {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	err := f.checkLocked("close")
	f.closed = true
	return err
}
