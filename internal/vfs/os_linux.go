package vfs

import (
	"errors"
	"fmt"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// setLock is an open-file-description lock: unlike F_SETLK it is not lost when
// another descriptor of the same file is closed in this process.
const setLock = unix.F_OFD_SETLK

// noAccessTime keeps reads from changing a file's inode. Even with relatime each read after a write
// would, and so each fetch of a reader who keeps up.
const noAccessTime = unix.O_NOATIME

// SyncsFS implements FS.
func (OS) SyncsFS(name string) bool {
	var st unix.Statfs_t
	err := ignoringEINTR(func() error { return unix.Statfs(name, &st) })
	return err == nil && syncsAll(uint32(st.Type)) && reportsErrors()
}

// syncsAll knows the file systems whose syncfs writes all that is dirty. FUSE
// answers 0 and passes nothing on, 9p and overlays do so at times.
func syncsAll(kind uint32) bool {
	switch kind {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC:
		return true
	}
	return false
}

// reportsErrors reports a kernel from 5.8 on: before, syncfs answered 0 when
// data could not be written.
var reportsErrors = sync.OnceValue(func() bool {
	var name unix.Utsname
	if unix.Uname(&name) != nil {
		return false
	}
	var major, minor int
	n, _ := fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &major, &minor)
	return n == 2 && (major > 5 || major == 5 && minor >= 8)
})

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
	if err := ignoringEINTR(func() error { return unix.Syncfs(int(f.Fd())) }); err != nil {
		if refused(err) {
			err = errors.Join(errors.ErrUnsupported, err)
		}
		return &os.PathError{Op: "syncfs", Path: f.Name(), Err: err}
	}
	return nil
}

// SyncFS syncs the file system that the lock file is on. A descriptor that
// stays open learns of every write error since its last SyncFS; one that is
// opened for the purpose would miss those that somebody else was told of.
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

// blockSize is the unit in which statfs counts. Bsize is the best size for reads
// and writes, which on network file systems is much larger.
func blockSize(st *unix.Statfs_t) int64 {
	if st.Frsize > 0 {
		return int64(st.Frsize)
	}
	return int64(st.Bsize) // Kernels before 2.6.
}

func modMillis(st *unix.Stat_t) int64 { return int64(st.Mtim.Sec)*1000 + int64(st.Mtim.Nsec)/1e6 }

// Birth implements FS.
func (OS) Birth(name string) (uint64, error) {
	var st unix.Statx_t
	err := ignoringEINTR(func() error { return unix.Statx(unix.AT_FDCWD, name, 0, unix.STATX_INO|unix.STATX_BTIME, &st) })
	switch {
	case errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EPERM): // Kernels before 4.11, and old sandboxes.
		return inode(name)
	case err != nil:
		return 0, &os.PathError{Op: "statx", Path: name, Err: err}
	case st.Mask&unix.STATX_BTIME == 0:
		return st.Ino, nil
	}
	// The root of a file system has the same inode on many of them.
	return st.Ino ^ uint64(st.Btime.Sec)*1e9 + uint64(st.Btime.Nsec), nil
}
