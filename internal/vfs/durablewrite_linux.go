//go:build (amd64 || arm64) && !race

package vfs

import (
	"syscall"
	"unsafe"
)

// During an ordinary system call a goroutine keeps its processor, and the runtime's monitor thread wakes every 20 µs to see
// whether to take it away. For a disk write, that costs more CPU than the write. entersyscallblock gives the processor up at
// once. The runtime keeps both functions available: see go.dev/issue/67401.

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

func (f osFile) writeDurably(b []byte, off int64) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var isWritten bool
	var errno syscall.Errno
	_ = raw.Control(func(fd uintptr) { isWritten, errno = writeAndSyncBlocking(fd, b, off) })
	switch {
	case errno == 0 && !isWritten, errno == syscall.EINTR: // The write was short or interrupted, or the file is closed.
		return writeAndSync(f, b, off)
	case !isWritten:
		return pathError("write", f.Name(), errno)
	case errno != 0:
		return pathError("fdatasync", f.Name(), errno)
	}
	return nil
}

// writeAndSyncBlocking must not grow the stack, allocate or store a pointer while it has no processor.
//
//go:nosplit
//go:nocheckptr
func writeAndSyncBlocking(fd uintptr, b []byte, off int64) (isWritten bool, errno syscall.Errno) {
	entersyscallblock()
	n, _, errno := syscall.RawSyscall6(syscall.SYS_PWRITE64, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), uintptr(off), 0, 0)
	if isWritten = errno == 0 && int(n) == len(b); isWritten {
		_, _, errno = syscall.RawSyscall6(syscall.SYS_FDATASYNC, fd, 0, 0, 0, 0, 0)
	}
	exitsyscall()
	return isWritten, errno
}
