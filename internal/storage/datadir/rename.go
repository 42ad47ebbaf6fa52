package datadir

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"syscall"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// rename gives the directory of a log another name; SyncNames makes it durable.
// Overlayfs, under containers, refuses that for what came with the image (EXDEV):
// then the log is copied, or removed if that is what would become of it.
func (d *Dir) rename(from, to string, random io.Reader) error {
	err := d.fs.Rename(d.LogPath(from), d.LogPath(to))
	if errors.Is(err, syscall.EXDEV) {
		if l, _ := ParseLogDir(to); l.Kind != Deleted {
			err = d.copyLog(from, to, random)
		} else {
			err = nil
		}
		if err == nil {
			err = d.removeWhole(from)
		}
	}
	if err != nil {
		return fmt.Errorf("datadir: %w", err)
	}
	return nil
}

// copyLog copies the directory of a log, durably. Until it is complete it has a
// name under which any start removes it.
func (d *Dir) copyLog(from, to string, random io.Reader) error {
	unique, err := model.NewUUID(random)
	if err != nil {
		return err
	}
	l, _ := ParseLogDir(to)
	half := d.LogPath(Rename(l.Partition, Deleted, unique))
	if err := d.fs.MkdirAll(half); err != nil {
		return err
	}
	files, err := d.fs.ReadDir(d.LogPath(from))
	for _, f := range files {
		if err == nil {
			err = copyFile(d.fs, filepath.Join(d.LogPath(from), f.Name), filepath.Join(half, f.Name))
		}
	}
	if err == nil {
		err = d.fs.SyncDir(half)
	}
	if err == nil {
		err = d.fs.Rename(half, d.LogPath(to))
	}
	if err != nil {
		return errors.Join(err, d.fs.RemoveAll(half))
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
	return fs.SetModTime(to, info.ModTime) // Compaction and retention go by it.
}

// removeWhole removes the directory of a log. Its topic id goes last: what a power
// cut leaves must not be taken for a log of another topic of that name.
func (d *Dir) removeWhole(name string) error {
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
