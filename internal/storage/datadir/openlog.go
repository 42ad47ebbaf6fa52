package datadir

import (
	"errors"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// IsShortage reports whether err is a transient lack of disk space, file descriptors or memory.
func IsShortage(err error) bool {
	fault := vfs.Classify(err)
	return fault == vfs.Full || fault == vfs.Transient || errors.Is(err, commitlog.ErrNoSpace)
}

// WithLog opens a log, calls do, and closes the log again.
func (d *Dir) WithLog(name string, o commitlog.Options, do func(*commitlog.Log) error) error {
	var l *commitlog.Log
	err := d.WithReserve(func() (err error) {
		l, err = commitlog.Open(d.FS(), d.LogPath(name), o)
		return err
	})
	if err != nil {
		return err
	}
	return errors.Join(do(l), l.Close())
}
