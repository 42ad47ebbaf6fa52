//go:build unix

package vfs

import (
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// open avoids os.OpenFile, which spends five system calls on trying to add a regular file to the poller.
func open(name string, flag int) (File, error) {
	var fd int
	err := ignoringEINTR(func() (err error) {
		flag, mode := flag|unix.O_CLOEXEC, uint32(modeOf(name))
		if fd, err = unix.Open(name, flag|noAccessTime, mode); errors.Is(err, unix.EPERM) { // Only the file's owner may use O_NOATIME.
			fd, err = unix.Open(name, flag, mode)
		}
		return err
	})
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: name, Err: err}
	}
	f := os.NewFile(uintptr(fd), name)
	return osFile{f, f.Fd(), new(cacheState)}, nil
}

// Stat implements FS.
func (OS) Stat(name string) (Info, error) {
	var st unix.Stat_t
	if err := ignoringEINTR(func() error { return unix.Stat(name, &st) }); err != nil {
		return Info{}, &os.PathError{Op: "stat", Path: name, Err: err}
	}
	info := Info{Name: base(name), Dir: st.Mode&unix.S_IFMT == unix.S_IFDIR, Device: uint64(st.Dev)}
	if !info.Dir {
		info.Size = st.Size
	}
	info.ModTime = modMillis(&st)
	return info, nil
}

// SyncDir implements FS.
func (OS) SyncDir(name string) error {
	d, err := os.Open(name)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}

// Lock implements FS. The lock is of the kind that Java's FileChannel.lock
// takes, so it excludes a Kafka broker; flock would not.
func (OS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, err
	}
	lk := unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart}
	err = ignoringEINTR(func() error { return unix.FcntlFlock(f.Fd(), setLock, &lk) })
	if err == nil {
		return osLock{f}, nil
	}
	f.Close()
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
		return nil, fmt.Errorf("%w: %s", ErrLocked, name)
	}
	return nil, &os.PathError{Op: "lock", Path: name, Err: err}
}

// osLock is the open lock file.
type osLock struct{ *os.File }

// DiskUsage implements FS.
func (OS) DiskUsage(name string) (Usage, error) {
	var st unix.Statfs_t
	if err := ignoringEINTR(func() error { return unix.Statfs(name, &st) }); err != nil {
		return Usage{}, &os.PathError{Op: "statfs", Path: name, Err: err}
	}
	block := blockSize(&st)
	return Usage{
		Free: int64(st.Bavail) * block, Used: (int64(st.Blocks) - int64(st.Bfree)) * block, Total: int64(st.Blocks) * block,
	}, nil
}

func inode(name string) (uint64, error) {
	var st unix.Stat_t
	if err := ignoringEINTR(func() error { return unix.Stat(name, &st) }); err != nil {
		return 0, &os.PathError{Op: "stat", Path: name, Err: err}
	}
	return st.Ino, nil
}

// osFile keeps the descriptor beside the file because os.File.Fd costs a
// closure per call on the read path.
type osFile struct {
	*os.File
	fd    uintptr
	cache *cacheState
}

func (f osFile) Size() (int64, error) {
	st, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return st.Size(), nil
}

func (f osFile) Fd() (uintptr, bool) { return f.fd, true }

func (f osFile) Sync() error {
	if err := ignoringEINTR(func() error { return fdatasync(f.File) }); err != nil {
		return &os.PathError{Op: "fdatasync", Path: f.Name(), Err: err}
	}
	return nil
}

func (f osFile) WriteOut(off, n int64, wait bool) error {
	err := ignoringEINTR(func() error { return writeOut(f.File, off, n, wait) })
	if err == nil || isUnsupported(err) {
		return nil
	}
	return &os.PathError{Op: "sync_file_range", Path: f.Name(), Err: err}
}

func (f osFile) Allocate(n int64) error {
	if err := ignoringEINTR(func() error { return allocate(f.File, n) }); err != nil {
		if isUnsupported(err) {
			err = errors.Join(errors.ErrUnsupported, err)
		}
		return &os.PathError{Op: "fallocate", Path: f.Name(), Err: err}
	}
	return nil
}

// isUnsupported reports whether a system call is unavailable for this file system or process. Sandboxes return
// EPERM, and some file systems EINVAL.
func isUnsupported(err error) bool {
	return errors.Is(err, errors.ErrUnsupported) || errors.Is(err, unix.EPERM) || errors.Is(err, unix.EINVAL)
}

func (f osFile) Reserve(n int64) error {
	err := ignoringEINTR(func() error { return reserve(f.File, n) })
	if err == nil || isUnsupported(err) {
		return nil
	}
	return &os.PathError{Op: "fallocate", Path: f.Name(), Err: err}
}

func ignoringEINTR(f func() error) error {
	for {
		if err := f(); err != unix.EINTR {
			return err
		}
	}
}
