package vfs

import (
	"errors"
	"syscall"
	"unsafe"
)

// BlockSize is the alignment of the memory, offset and length of a direct write. It suits devices with sectors of 512
// or 4,096 bytes.
const BlockSize = 4096

// DirectWriter writes whole blocks to a file without going through the page cache, which saves a copy and the
// allocation of pages for data that will not be read. Where direct I/O is unavailable, it uses the page cache. In both
// cases only File.Sync makes the data durable.
type DirectWriter struct {
	file   File
	direct bool
}

// NewDirectWriter switches f to direct I/O if possible. Afterwards f must not be read or written in other ways.
func NewDirectWriter(f File) *DirectWriter {
	return &DirectWriter{file: f, direct: setDirect(f, true)}
}

// WriteAt writes b, which must come from [AlignedBuffer]. Its length and off must be multiples of BlockSize.
func (w *DirectWriter) WriteAt(b []byte, off int64) (int, error) {
	n, err := w.file.WriteAt(b, off)
	// Some file systems accept the flag and then reject the write, for example because they need larger blocks.
	if w.direct && errors.Is(err, syscall.EINVAL) && setDirect(w.file, false) {
		w.direct = false
		return w.file.WriteAt(b, off)
	}
	return n, err
}

// AlignedBuffer returns b with room for n bytes in all, at an address that is a multiple of BlockSize. It copies b only
// if it must.
func AlignedBuffer(b []byte, n int) []byte {
	if cap(b) >= n && misalignment(b) == 0 {
		return b
	}
	grown := make([]byte, max(n+n/4, cap(b))+BlockSize)
	skip := (BlockSize - misalignment(grown)) % BlockSize
	return append(grown[skip:skip], b...)
}

func misalignment(b []byte) int {
	return int(uintptr(unsafe.Pointer(unsafe.SliceData(b))) % BlockSize)
}
