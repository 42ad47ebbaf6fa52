package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// setLock is an open-file-description lock: unlike F_SETLK it is not lost when
// another descriptor of the same file is closed in this process.
const setLock = unix.F_OFD_SETLK

// noAccessTime keeps reads from updating a file's inode. Even with relatime, every read after a write would do so,
// which means every fetch of a caught-up consumer.
const noAccessTime = unix.O_NOATIME

// SyncFS implements FS.
func (OS) SyncFS(name string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	return syncfs(f)
}

func syncfs(f *os.File) error {
	return systemCall("syncfs", f.Name(), func() error { return markUnsupported(unix.Syncfs(int(f.Fd()))) })
}

// SyncFS syncs the file system that holds the lock file. A long-lived descriptor sees every write error since its
// last SyncFS, whereas a newly opened one would miss errors already reported to another caller.
func (l osLock) SyncFS() error { return syncfs(l.File) }

func fdatasync(f *os.File) error { return unix.Fdatasync(int(f.Fd())) }

func writeOut(f *os.File, off, n int64, wait bool) error {
	flags := unix.SYNC_FILE_RANGE_WRITE
	if wait {
		flags |= unix.SYNC_FILE_RANGE_WAIT_BEFORE | unix.SYNC_FILE_RANGE_WAIT_AFTER
	}
	return unix.SyncFileRange(int(f.Fd()), off, n, flags)
}

func allocate(f *os.File, n int64) error { return unix.Fallocate(int(f.Fd()), 0, 0, n) }

func reserve(f *os.File, n int64) error {
	return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, n)
}

// blockSize returns the unit of the statfs block counts. Bsize is the optimal I/O size, which is much larger on
// network file systems.
func blockSize(st *unix.Statfs_t) int64 {
	if st.Frsize > 0 {
		return int64(st.Frsize)
	}
	return int64(st.Bsize) // Kernels before 2.6.
}

// Birth implements FS.
func (OS) Birth(name string) (uint64, error) {
	var st unix.Statx_t
	err := systemCall("statx", name, func() error { return unix.Statx(unix.AT_FDCWD, name, 0, unix.STATX_INO|unix.STATX_BTIME, &st) })
	switch {
	case errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EPERM): // Kernels before 4.11, and old sandboxes.
		return inode(name)
	case err != nil:
		return 0, err
	case st.Mask&unix.STATX_BTIME == 0:
		return st.Ino, nil
	}
	// Mix in the birth time, because the root directories of many file systems share an inode number.
	return st.Ino ^ uint64(st.Btime.Sec)*1e9 + uint64(st.Btime.Nsec), nil
}
