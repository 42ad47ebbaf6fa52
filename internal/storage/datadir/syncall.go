package datadir

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// SyncsTogether reports that SyncAll is one call to the system. Elsewhere it
// opens every file there is: who has a few to sync does better to sync each.
func (d *Dir) SyncsTogether() bool { return !d.apart.Load() }

// SyncAll makes everything in the directory durable, for those who made or wrote
// many logs without syncing each.
func (d *Dir) SyncAll() error {
	if d.SyncsTogether() {
		err := d.syncFS()
		if !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
		d.apart.Store(true) // A sandbox refuses it.
	}
	return d.syncEach()
}

// manyDirty is from how many logs on it is worth its while to sync all that there is.
const manyDirty = 8

// SyncFor is for who makes n logs durable: SyncAll where that is cheaper than to sync
// the files of each, else nil.
func (d *Dir) SyncFor(n int) func() error {
	if n < manyDirty || !d.SyncsTogether() {
		return nil
	}
	return d.SyncAll
}

// SyncAhead is for who syncs n logs next, each by itself: many become cheap by one sync
// of all, after which each finds nothing to do.
func (d *Dir) SyncAhead(n int) error {
	if sync := d.SyncFor(n); sync != nil {
		return sync()
	}
	return nil
}

func (d *Dir) syncFS() error {
	if lock, ok := d.lock.(interface{ SyncFS() error }); ok {
		return lock.SyncFS()
	}
	return d.fs.SyncFS(d.path)
}

// syncEach syncs all files of all logs. What goes meanwhile needs no sync.
func (d *Dir) syncEach() error {
	infos, err := d.fs.ReadDir(d.path)
	if err != nil {
		return err
	}
	for _, info := range infos {
		if _, ok := ParseLogDir(info.Name); ok && info.Dir {
			if err := d.syncLog(d.LogPath(info.Name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return d.SyncNames()
}

func (d *Dir) syncLog(dir string) error {
	infos, err := d.fs.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, info := range infos {
		if err := vfs.SyncFile(d.fs, filepath.Join(dir, info.Name)); err != nil {
			return err
		}
	}
	return d.fs.SyncDir(dir)
}
