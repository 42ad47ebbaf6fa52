package vfs

import (
	"errors"
	"io"
	"os"
	"path/filepath"
)

// errWindows is returned by the operations that a data directory needs. Logs are renamed and deleted while they are
// open, which Windows does not allow.
var errWindows = errors.New("logs cannot be kept on Windows itself: run this in WSL")

func open(name string, flag int) (File, error) {
	f, err := os.OpenFile(name, flag, modeOf(name))
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

// Stat implements FS.
func (OS) Stat(name string) (Info, error) {
	st, err := os.Stat(name)
	if err != nil {
		return Info{}, err
	}
	info := Info{Name: filepath.Base(name), Dir: st.IsDir(), ModTime: st.ModTime().UnixMilli()}
	if !info.Dir {
		info.Size = st.Size()
	}
	return info, nil
}

// SyncDir implements FS. It does nothing: NTFS journals directory changes and offers no call to flush them.
func (OS) SyncDir(string) error { return nil }

// SyncFS implements FS.
func (OS) SyncFS(string) error { return errWindows }

// Lock implements FS. It always fails, which stops a data directory from being opened.
func (OS) Lock(string) (io.Closer, error) { return nil, errWindows }

// DiskUsage implements FS.
func (OS) DiskUsage(string) (Usage, error) { return Usage{}, errWindows }

// Birth implements FS.
func (OS) Birth(string) (uint64, error) { return 0, errWindows }

type osFile struct{ *os.File }

func (f osFile) Fd() (uintptr, bool)               { return 0, false }
func (f osFile) WriteOut(int64, int64, bool) error { return nil }
func (f osFile) Allocate(int64) error              { return errors.ErrUnsupported }
func (f osFile) Reserve(int64) error               { return nil }
