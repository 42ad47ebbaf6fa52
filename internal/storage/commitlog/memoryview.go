package commitlog

import (
	"bytes"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// MemoryView returns a view of batches that are in memory, such as those read from remote storage. The caller must not
// change them afterwards.
func MemoryView(batches []byte, from, end model.Offset) View {
	return memoryFile{batches: batches}.view(from, end)
}

// SharedView is MemoryView for batches that are sliced from a buffer which other views use too.
func SharedView(buffer, batches []byte, from, end model.Offset) View {
	return memoryFile{batches: batches, shared: buffer}.view(from, end)
}

func (f memoryFile) view(from, end model.Offset) View {
	h := &handle{File: f}
	h.refs.Store(1)
	return View{file: h, size: len(f.batches), from: from, end: end}
}

// memoryFile has the methods of a file that a View calls.
type memoryFile struct {
	vfs.File
	batches []byte
	shared  []byte // The buffer of a SharedView.
	onClose func() // Close calls it, unless it is nil.
}

func (f memoryFile) ReadAt(p []byte, off int64) (int, error) {
	return bytes.NewReader(f.batches).ReadAt(p, off)
}
func (memoryFile) Fd() (uintptr, bool) { return 0, false }

func (f memoryFile) Close() error {
	if f.onClose != nil {
		f.onClose()
	}
	return nil
}

// Memory returns the view's bytes if they are in memory, and nil if they are in a file.
func (v View) Memory() []byte {
	if v.size == 0 {
		return nil
	}
	if f, ok := v.file.File.(memoryFile); ok {
		return f.batches[v.pos:][:v.size]
	}
	return nil
}

// Shared returns the whole buffer that a [SharedView] keeps alive, and nil for other views.
func (v View) Shared() []byte {
	if v.size == 0 {
		return nil
	}
	f, _ := v.file.File.(memoryFile)
	return f.shared
}
