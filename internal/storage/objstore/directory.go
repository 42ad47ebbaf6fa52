package objstore

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// directory keeps each object in the file whose path is the object's key.
type directory struct {
	fs   vfs.FS
	root string
}

// NewDirectory returns a store in a directory, which the first Put creates. If the process is killed during a Put, an
// object KEY.RANDOM.tmp remains. Requests return when their context ends, even if the file system hangs.
func NewDirectory(fsys vfs.FS, root string) Store {
	return detach(&directory{fsys, filepath.Clean(root)})
}

// IsDirectory reports whether s was returned by [NewDirectory]. If such a store is not mounted, it looks empty and
// accepts writes.
func IsDirectory(s Store) bool { return directoryOf(s) != nil }

func directoryOf(s Store) (d *directory) {
	if i, ok := s.(*intercepted); ok {
		d, _ = i.store.(*directory)
	}
	return d
}

// RestrictDirectory closes the existing objects of a store from [NewDirectory] to other users. It does nothing for other stores.
// It blocks while the file system hangs.
func RestrictDirectory(s Store) error {
	d := directoryOf(s)
	if d == nil {
		return nil
	}
	err := d.fs.Restrict(d.root, isTopLevelName)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// isTopLevelName reports whether keys begin with this element in the layout of docs/internals/formats/remote-storage.md.
func isTopLevelName(name string) bool {
	return slices.Contains([]string{"abandoned", "backups", "owners", "v1"}, name) || strings.HasPrefix(name, "doctor-")
}

func (d *directory) path(key string) (string, error) {
	name, err := filepath.Localize(key)
	if err != nil {
		return "", fmt.Errorf("objstore: invalid key %q", key)
	}
	return filepath.Join(d.root, name), nil
}

func (d *directory) Put(ctx context.Context, key string, body Body) error {
	name, err := d.path(key)
	if err != nil {
		return err
	}
	if err := d.makeParents(key, name); err != nil {
		return err
	}
	temporary := name + "." + rand.Text() + ".tmp"
	if err = d.write(ctx, temporary, body); err == nil {
		err = d.fs.Rename(temporary, name)
	}
	if err != nil {
		d.fs.Remove(temporary) // If this fails too, the file shows in listings and the caller's cleanup finds it.
		return err
	}
	// Another node may have created the parent directories and not yet synced them.
	for last := filepath.Dir(d.root); name != last && err == nil; {
		name = filepath.Dir(name)
		if err = d.fs.SyncDir(name); name == last && errors.Is(err, fs.ErrPermission) {
			return nil // This process cannot have created the root in a directory that it may not open.
		}
	}
	return err
}

// makeParents creates the directories of an object. Only the last one that MkdirAll creates is closed to other users, so the root
// and the level below it come first. The root may be shared.
func (d *directory) makeParents(key, name string) error {
	err := d.fs.MkdirAll(d.root)
	if first, _, isNested := strings.Cut(key, "/"); isNested && err == nil {
		err = d.fs.MkdirAll(filepath.Join(d.root, first))
	}
	if err != nil {
		return err
	}
	return d.fs.MkdirAll(filepath.Dir(name))
}

// copyBlock is how much of an object is written at once.
const copyBlock = 1 << 20

func (d *directory) write(ctx context.Context, name string, body Body) error {
	f, err := d.fs.Create(name)
	if err != nil {
		return err
	}
	defer f.Close()
	sum, buf, source := md5.New(), make([]byte, min(copyBlock, body.Size)), body.Reader()
	for at := int64(0); at < body.Size; at += int64(len(buf)) {
		if err := ctx.Err(); err != nil { // The caller may have closed the body.
			return err
		}
		buf = buf[:min(int64(len(buf)), body.Size-at)]
		if _, err := io.ReadFull(source, buf); err != nil {
			return err
		}
		sum.Write(buf)
		if _, err := f.WriteAt(buf, at); err != nil {
			return err
		}
	}
	if [md5.Size]byte(sum.Sum(nil)) != body.MD5 {
		return ErrChecksum
	}
	// After a long hang, cleanup may already have looked for this object, so an abandoned one must not appear.
	return cmp.Or(f.Sync(), ctx.Err())
}

func (d *directory) Get(_ context.Context, key string, offset, limit int64) ([]byte, error) {
	name, err := d.path(key)
	if err != nil {
		return nil, err
	}
	f, err := d.fs.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("get %q: %w", key, ErrNotFound)
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	b := make([]byte, max(0, min(limit, size-offset)))
	_, err = io.ReadFull(io.NewSectionReader(f, offset, int64(len(b))), b)
	return b, err
}

func (d *directory) List(ctx context.Context, prefix, after string) ([]Object, error) {
	return d.walk(ctx, nil, prefix, after)
}

// walk appends the objects under prefix to page, in the order of their keys, until the page is full.
func (d *directory) walk(ctx context.Context, page []Object, prefix, after string) ([]Object, error) {
	keys, err := d.entries(prefix)
	if err = errors.Join(err, ctx.Err()); err != nil {
		return nil, err
	}
	for _, key := range keys {
		isDir := strings.HasSuffix(key, "/")
		switch {
		case len(page) == PageSize:
			return page, nil
		case isDir && (key > after || strings.HasPrefix(after, key)):
			page, err = d.walk(ctx, page, key, after)
		case !isDir && key > after:
			var info vfs.Info
			if info, err = d.fs.Stat(filepath.Join(d.root, filepath.FromSlash(key))); err == nil {
				page = append(page, Object{key, info.Size})
			}
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // The object may have been deleted since the directory was read.
			return nil, err
		}
	}
	return page, nil
}

// entries returns the sorted keys in one directory. Those of subdirectories end with a slash.
func (d *directory) entries(prefix string) ([]string, error) {
	name, err := d.root, error(nil)
	if prefix != "" {
		if name, err = d.path(strings.TrimSuffix(prefix, "/")); err != nil {
			return nil, err
		}
	}
	infos, err := d.fs.ReadDir(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	keys := make([]string, len(infos))
	for i, info := range infos {
		keys[i] = prefix + info.Name
		if info.Dir {
			keys[i] += "/"
		}
	}
	slices.Sort(keys)
	return keys, err
}

func (d *directory) Delete(_ context.Context, key string) error {
	name, err := d.path(key)
	if err != nil {
		return err
	}
	if err := d.fs.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// Remove the directories that are now empty, and make the last removal durable.
	dir := filepath.Dir(name)
	for dir != d.root && d.fs.Remove(dir) == nil {
		dir = filepath.Dir(dir)
	}
	if err := d.fs.SyncDir(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
