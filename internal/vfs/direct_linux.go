package vfs

import "golang.org/x/sys/unix"

// setDirect sets or clears O_DIRECT, and reports whether that succeeded.
func setDirect(f File, on bool) bool {
	fd, ok := f.Fd()
	if !ok {
		return false
	}
	flags, err := unix.FcntlInt(fd, unix.F_GETFL, 0)
	if err != nil {
		return false
	}
	if flags &^= unix.O_DIRECT; on {
		flags |= unix.O_DIRECT
	}
	_, err = unix.FcntlInt(fd, unix.F_SETFL, flags)
	return err == nil
}
