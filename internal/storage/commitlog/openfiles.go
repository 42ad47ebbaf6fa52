package commitlog

import (
	"container/list"
	"errors"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/fdreserve"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/storage/device"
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
	limit  int
	recent recentRing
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
func NewFiles(fs vfs.FS, limit int) *Files {
	if limit <= 0 {
		limit = int(fdreserve.OpenFileLimit() / 2)
	}
	return &Files{FS: fs, limit: limit}
}

// register tracks a file that a segment keeps open, and closes other files if the limit is exceeded.
func (f *Files) register(h *handle) {
	if f == nil {
		return
	}
	f.mu.Lock()
	h.element = f.mu.open.PushBack(h)
	evicted := f.evictLocked(f.mu.open.Len() - f.limit)
	f.mu.Unlock()
	f.closeEvicted(evicted)
}

// closeEvicted closes the files that evictLocked evicted.
func (f *Files) closeEvicted(evicted []*handle) {
	if len(evicted) == 0 {
		return
	}
	for _, h := range evicted {
		h.releaseSegmentRef()
	}
	f.mu.Lock()
	f.mu.closing -= len(evicted)
	f.mu.Unlock()
}

// evictLocked evicts up to n files that are not in use. A file that was used since the last scan gets a second
// chance.
func (f *Files) evictLocked(n int) (evicted []*handle) {
	for range 2 * f.mu.open.Len() {
		if len(evicted) >= n {
			break
		}
		e := f.mu.open.Front()
		h := e.Value.(*handle)
		if h.refs.Load() > 1 || h.recentlyUsed.Swap(false) {
			f.mu.open.MoveToBack(e)
			continue
		}
		f.mu.open.Remove(e)
		h.element = nil
		evicted = append(evicted, h)
	}
	f.mu.closing += len(evicted)
	return evicted
}

// close closes a file that has no references left.
func (f *Files) close(h *handle) {
	if f != nil {
		f.mu.Lock()
		if h.element != nil {
			f.mu.open.Remove(h.element)
			h.element = nil
		}
		f.mu.Unlock()
		defer f.freed.Add(1)
	}
	h.File.Close() // The error is ignored: durability depends on Sync, not on Close.
}

// freeDescriptors closes a quarter of the open files and reports whether a retry may succeed. freed is the value of
// f.freed before the operation failed. A retry may succeed if any file has been closed since then, or is being closed
// now.
func (f *Files) freeDescriptors(freed uint64) bool {
	f.mu.Lock()
	evicted := f.evictLocked(f.mu.open.Len()/4 + 1)
	space := f.mu.closing > 0 || f.freed.Load() != freed
	f.mu.Unlock()
	f.closeEvicted(evicted)
	return space
}

// isOutOfDescriptors reports that the process, or the system, has too many files open.
func isOutOfDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// withDescriptor runs an operation that needs a descriptor. If none is left, it closes files and retries.
func withDescriptor[T any](f *Files, do func() (T, error)) (T, error) {
	for {
		freed := f.freed.Load()
		x, err := do()
		if !isOutOfDescriptors(err) || !f.freeDescriptors(freed) {
			return x, err
		}
	}
}

// Open implements vfs.FS.
func (f *Files) Open(name string) (vfs.File, error) {
	return withDescriptor(f, func() (vfs.File, error) { return f.FS.Open(name) })
}

// OpenWrite implements vfs.FS.
func (f *Files) OpenWrite(name string) (vfs.File, error) {
	return withDescriptor(f, func() (vfs.File, error) { return f.FS.OpenWrite(name) })
}

// Create implements vfs.FS.
func (f *Files) Create(name string) (vfs.File, error) {
	return withDescriptor(f, func() (vfs.File, error) { return f.FS.Create(name) })
}

// ReadDir implements vfs.FS.
func (f *Files) ReadDir(name string) ([]vfs.Info, error) {
	return withDescriptor(f, func() ([]vfs.Info, error) { return f.FS.ReadDir(name) })
}

// SyncDir implements vfs.FS. It waits for a free descriptor, because a failed sync takes a log offline.
func (f *Files) SyncDir(name string) error {
	return awaitDescriptor(&device.Pacer{}, func() error {
		_, err := withDescriptor(f, func() (struct{}, error) { return struct{}{}, f.FS.SyncDir(name) })
		return err
	})
}

// descriptorWaitTimeout is how long a sync waits for a descriptor.
const descriptorWaitTimeout = 30 * time.Second

// awaitDescriptor retries do for up to descriptorWaitTimeout while it fails for lack of descriptors. It ends the
// pacer's turn before it sleeps.
func awaitDescriptor(p *device.Pacer, do func() error) error {
	const pause = 10 * time.Millisecond
	for range descriptorWaitTimeout / pause {
		if err := do(); !isOutOfDescriptors(err) {
			return err
		}
		p.Pause()
		time.Sleep(pause)
	}
	return do()
}
