//go:build unix && !linux

package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

const setLock = unix.F_SETLK

// noAccessTime is a flag that only Linux has.
const noAccessTime = 0

// SyncFS implements FS.
func (OS) SyncFS(string) error { return unix.Sync() }

func fdatasync(f *os.File) error { return f.Sync() }

func writeOut(*os.File, int64, int64, bool) error { return nil }

// allocate writes zeros where there is no fallocate.
func allocate(f *os.File, n int64) error {
	st, err := f.Stat()
	if err != nil {
		return err
	}
	zeros := make([]byte, 1<<20)
	for at := st.Size(); at < n; at += int64(len(zeros)) {
		if _, err := f.WriteAt(zeros[:min(int64(len(zeros)), n-at)], at); err != nil {
			return err
		}
	}
	return nil
}

func reserve(*os.File, int64) error { return nil }

func blockSize(st *unix.Statfs_t) int64 { return int64(st.Bsize) }

// Birth implements FS.
func (OS) Birth(name string) (uint64, error) { return inode(name) }

// cacheState is empty, because only Linux reports what is cached.
type cacheState struct{}
