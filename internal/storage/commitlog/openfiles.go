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

// Files is a file system that limits the number of open segment files across all logs. It keeps the most recently
// used ones open, and never closes one that is in use.
//
// If the process runs out of file descriptors, Files closes some files and retries the failed operation.
//
// Closing an unsynced file loses no error, because the kernel reports an unseen writeback error to the next user of
// the file.
type Files struct {
	vfs.FS
	most int
	// freed counts closed files, so that an operation that ran out of descriptors knows to retry.
	freed atomic.Uint64
	mu    struct {
		lockorder.Mutex[lockorder.Files]
		open    list.List // Holds *handle values in eviction order.
		closing int       // Files removed from open but not yet closed.
	}
}

// NewFiles limits the open segment files of all logs on fs. A limit of 0 means half of the process's descriptor
// limit, which leaves the rest for connections.
func NewFiles(fs vfs.FS, most int) *Files {
	if most <= 0 {
		most = descriptors() / 2
	}
	return &Files{FS: fs, most: most}
}

// keep registers a file that a segment keeps open, and closes others if the limit is exceeded.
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

// letGo closes the files that spareLocked evicted.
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

// spareLocked evicts up to n files that are not in use. A file that was used since the last scan gets a second
// chance.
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

// close closes a file that has no references left.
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
	h.File.Close() // The error is ignored: durability depends on Sync, not on Close.
}

// makeSpace closes a quarter of the files and reports whether a retry may succeed. That is so if it closed any,
// another goroutine is closing some, or f.freed no longer equals freed.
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

// withSpare runs an operation that needs a descriptor. If none is left, it closes files and retries.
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

// SyncDir implements vfs.FS. It waits for a free descriptor, because a failed sync takes a log offline.
func (f *Files) SyncDir(name string) error {
	return patiently(func() error {
		_, err := withSpare(f, func() (struct{}, error) { return struct{}{}, f.FS.SyncDir(name) })
		return err
	})
}

// maxShortage is how long a sync waits for a descriptor.
const maxShortage = 30 * time.Second

// patiently retries do for up to maxShortage while it fails for lack of descriptors.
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
