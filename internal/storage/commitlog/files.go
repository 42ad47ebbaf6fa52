package commitlog

import (
	"container/list"
	"errors"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// Files is a file system on which all logs together keep a bounded number of
// segment files open: those that were used last. One that is in use stays open.
//
// A process that has no descriptor left gets one back here: the operation that
// met the shortage is tried again after files were closed.
//
// Closing a file that was not synced loses no error: the system tells one that
// nobody saw to whoever opens the file next.
type Files struct {
	vfs.FS
	most int
	// freed counts files that were closed: who met a shortage before tries again.
	freed atomic.Uint64
	mu    struct {
		lockorder.Mutex[lockorder.Files]
		open    list.List // Of *handle, the next to close first.
		closing int       // Taken out of open, and not closed yet.
	}
}

// NewFiles bounds the open segment files of all logs on fs; 0 means half of the
// descriptors that the process may have: connections get the others.
func NewFiles(fs vfs.FS, most int) *Files {
	if most <= 0 {
		most = descriptors() / 2
	}
	return &Files{FS: fs, most: most}
}

// keep counts a file that a segment keeps open, and closes others if there are
// too many.
func (f *Files) keep(h *handle) {
	if f == nil {
		return
	}
	f.mu.Lock()
	h.place = f.mu.open.PushBack(h)
	spare := f.spareLocked(f.mu.open.Len() - f.most)
	f.mu.Unlock()
	f.letGo(spare)
}

// letGo closes what spareLocked took out.
func (f *Files) letGo(spare []*handle) {
	if len(spare) == 0 {
		return
	}
	for _, h := range spare {
		h.letGo()
	}
	f.mu.Lock()
	f.mu.closing -= len(spare)
	f.mu.Unlock()
}

// spareLocked takes up to n files out that nobody reads or writes. Whoever used
// one since the last look is spared in the first round.
func (f *Files) spareLocked(n int) (spare []*handle) {
	for range 2 * f.mu.open.Len() {
		if len(spare) >= n {
			break
		}
		e := f.mu.open.Front()
		h := e.Value.(*handle)
		if h.refs.Load() > 1 || h.wanted.Swap(false) {
			f.mu.open.MoveToBack(e)
			continue
		}
		f.mu.open.Remove(e)
		h.place = nil
		spare = append(spare, h)
	}
	f.mu.closing += len(spare)
	return spare
}

// close closes a file that nobody refers to any more.
func (f *Files) close(h *handle) {
	if f != nil {
		f.mu.Lock()
		if h.place != nil {
			f.mu.open.Remove(h.place)
			h.place = nil
		}
		f.mu.Unlock()
		defer f.freed.Add(1)
	}
	h.File.Close() // Read or synced before: nothing hangs on the result.
}

// makeSpace closes a quarter of the files, and reports whether there were any,
// somebody else is closing some, or has since freed was as given.
func (f *Files) makeSpace(freed uint64) bool {
	f.mu.Lock()
	spare := f.spareLocked(f.mu.open.Len()/4 + 1)
	space := f.mu.closing > 0 || f.freed.Load() != freed
	f.mu.Unlock()
	f.letGo(spare)
	return space
}

// isShort reports that the process, or the system, has too many files open.
func isShort(err error) bool { return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) }

// withSpare does what needs a descriptor.
func withSpare[T any](f *Files, do func() (T, error)) (T, error) {
	for {
		freed := f.freed.Load()
		x, err := do()
		if !isShort(err) || !f.makeSpace(freed) {
			return x, err
		}
	}
}

// Open implements vfs.FS.
func (f *Files) Open(name string) (vfs.File, error) {
	return withSpare(f, func() (vfs.File, error) { return f.FS.Open(name) })
}

// OpenWrite implements vfs.FS.
func (f *Files) OpenWrite(name string) (vfs.File, error) {
	return withSpare(f, func() (vfs.File, error) { return f.FS.OpenWrite(name) })
}

// Create implements vfs.FS.
func (f *Files) Create(name string) (vfs.File, error) {
	return withSpare(f, func() (vfs.File, error) { return f.FS.Create(name) })
}

// ReadDir implements vfs.FS.
func (f *Files) ReadDir(name string) ([]vfs.Info, error) {
	return withSpare(f, func() ([]vfs.Info, error) { return f.FS.ReadDir(name) })
}

// SyncDir implements vfs.FS. It waits while there is no descriptor: what could not
// be synced takes a log offline.
func (f *Files) SyncDir(name string) error {
	return patiently(func() error {
		_, err := withSpare(f, func() (struct{}, error) { return struct{}{}, f.FS.SyncDir(name) })
		return err
	})
}

// maxShortage is how long a sync waits for a descriptor.
const maxShortage = 30 * time.Second

// patiently does again what meets a shortage of descriptors.
func patiently(do func() error) error {
	const pause = 10 * time.Millisecond
	for range maxShortage / pause {
		if err := do(); !isShort(err) {
			return err
		}
		time.Sleep(pause)
	}
	return do()
}
