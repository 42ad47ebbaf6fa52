package datadir

import (
	"errors"
	"io"
	"path/filepath"
	"syscall"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// rename renames a partition directory; SyncEntries makes that durable. In containers, overlayfs cannot rename
// directories that came with the image (EXDEV). The log is then copied, or simply removed if it was being renamed
// for deletion.
func (d *Dir) rename(from, to string, random io.Reader) error {
	if err := d.fs.Rename(d.LogPath(from), d.LogPath(to)); !errors.Is(err, syscall.EXDEV) {
		return wrap(err)
	}
	if l, _ := ParseLogDir(to); l.Kind != Deleted {
		if err := d.copyLog(from, to, random); err != nil {
			return wrap(err)
		}
	}
	return wrap(d.removeLogDir(from))
}

// copyLog durably copies a partition directory. Until the copy is complete it has a -delete name, so that a restart
// removes it.
func (d *Dir) copyLog(from, to string, random io.Reader) error {
	unique, err := model.NewUUID(random)
	if err != nil {
		return err
	}
	l, _ := ParseLogDir(to)
	partial := d.LogPath(DirName(l.Partition, Deleted, unique))
	if err := d.fs.MkdirAll(partial); err != nil {
		return err
	}
	files, err := d.fs.ReadDir(d.LogPath(from))
	for _, f := range files {
		if err == nil {
			err = copyFile(d.fs, filepath.Join(d.LogPath(from), f.Name), filepath.Join(partial, f.Name))
		}
	}
	if err == nil {
		err = d.fs.SyncDir(partial)
	}
	if err == nil {
		err = d.fs.Rename(partial, d.LogPath(to))
	}
	if err != nil {
		return errors.Join(err, d.fs.RemoveAll(partial))
	}
	return d.fs.SyncDir(d.path)
}

func copyFile(fs vfs.FS, from, to string) error {
	info, err := fs.Stat(from)
	if err != nil {
		return err
	}
	in, err := fs.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := fs.Create(to)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.NewOffsetWriter(out, 0), io.NewSectionReader(in, 0, info.Size))
	if err == nil {
		err = out.Sync()
	}
	if err = errors.Join(err, out.Close()); err != nil {
		return err
	}
	return fs.SetModTime(to, info.ModTime) // Compaction and retention use the modification time.
}

// removeLogDir removes a partition directory. It removes the topic id last, so that files left by a power failure
// cannot be mistaken for the log of another topic with the same name.
func (d *Dir) removeLogDir(name string) error {
	files, err := d.fs.ReadDir(d.LogPath(name))
	if err != nil {
		return err
	}
	for _, f := range files {
		if f.Name != PartitionMetaFile {
			err = errors.Join(err, d.fs.RemoveAll(filepath.Join(d.LogPath(name), f.Name)))
		}
	}
	if err == nil {
		err = d.fs.SyncDir(d.LogPath(name))
	}
	if err == nil {
		err = d.fs.RemoveAll(d.LogPath(name))
	}
	return err
}
