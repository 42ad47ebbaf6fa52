package node

import (
	"os"
	"syscall"
	"unsafe"
)

// ShutdownFS makes a file system fail as if its disk were unplugged (FS_IOC_SHUTDOWN, without flushing the journal).
func ShutdownFS(f *os.File) error {
	const request, withoutLog = 0x8004587d, uint32(2)
	flags := withoutLog
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), request, uintptr(unsafe.Pointer(&flags))); errno != 0 {
		return errno
	}
	return nil
}
