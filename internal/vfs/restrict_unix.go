//go:build unix

package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// RestrictDir removes all permissions for other users from a directory and its files. Owner and group permissions
// are unchanged. It does nothing on a file system without file descriptors.
func RestrictDir(fsys FS, dir string) error {
	infos, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, info := range append(infos, Info{Name: "."}) {
		if info.Dir {
			continue
		}
		hasModes, e := restrict(fsys, filepath.Join(dir, info.Name))
		if e == nil && !hasModes {
			return nil
		}
		if !errors.Is(e, fs.ErrNotExist) {
			err = errors.Join(err, e)
		}
	}
	return err
}

func restrict(fsys FS, name string) (hasModes bool, err error) {
	f, err := fsys.Open(name)
	if err != nil {
		return false, err
	}
	defer f.Close()
	fd, ok := f.Fd()
	if !ok {
		return false, nil
	}
	var st unix.Stat_t
	if err = unix.Fstat(int(fd), &st); err == nil && st.Mode&0o007 != 0 {
		err = unix.Fchmod(int(fd), uint32(st.Mode)&0o7770)
	}
	if err != nil {
		return true, &os.PathError{Op: "chmod", Path: name, Err: err}
	}
	return true, nil
}
