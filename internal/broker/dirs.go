package broker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/barnabas-log/barnabas/internal/replication/replicas"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// openDirs locks and opens the data directories. The metadata directory comes first and determines the node's
// identity, which the others must match. Any other unreadable directory only takes its partitions offline.
func (b *Broker) openDirs(ctx context.Context) error {
	want := datadir.Identity{Node: model.NoNode, DefaultNode: model.NodeID(b.config.NodeID)}
	if b.config.NodeIDGiven {
		want.Node = model.NodeID(b.config.NodeID)
	}
	at, err := filepath.Abs(b.config.Disks.Metadata)
	if err != nil {
		return err
	}
	if err := b.checkMetadata(at); err != nil {
		return err
	}
	if err := b.checkAccessPlugins(at); err != nil {
		return err
	}
	if err := b.checkWiped(at); err != nil {
		return err
	}
	if err := b.openTrust(at); err != nil {
		return err
	}
	if here, err := datadir.Look(b.opts.FS, at); err == nil && here.Meta.Cluster == "" {
		if want, err = b.identify(ctx, at, want); err != nil {
			return err
		}
		b.founded.Store(want.Cluster == "")
	}
	if b.metadata, err = b.openDir(at, want); err != nil {
		return err
	}
	want = datadir.Identity{Node: b.metadata.Meta().Node, Cluster: b.metadata.Meta().Cluster}
	for _, path := range b.config.LogDirs {
		if err := b.openLogDir(path, want); err != nil {
			return err
		}
	}
	if len(b.dirs) == 0 {
		return fmt.Errorf("no usable data directory; last error: %w", b.unusable[len(b.unusable)-1].Err)
	}
	b.config, err = b.config.WithNodeID(int32(want.Node))
	return err
}

// allDirs are the directories that can be used, that of the metadata log included.
func (b *Broker) allDirs() []*datadir.Dir {
	if slices.Contains(b.dirs, b.metadata) {
		return b.dirs
	}
	return append(slices.Clone(b.dirs), b.metadata)
}

// checkMetadata fails if the directories are in use but the metadata log is not where it is expected. A new
// metadata log would have no topics, so every log would be treated as a stray. The check runs before any write,
// leaving the directories unchanged.
func (b *Broker) checkMetadata(at string) error {
	here, err := datadir.Look(b.opts.FS, at)
	if err != nil {
		return explain(at, err)
	}
	used := ""
	if here.Used {
		used = at
	}
	for i, dir := range b.config.LogDirs {
		path, err := filepath.Abs(dir)
		if err != nil {
			return err
		}
		c, err := datadir.Look(b.opts.FS, path)
		if err != nil || path == at {
			continue // Errors are handled when the directory is opened.
		}
		switch {
		case c.HasMetadata && !here.HasMetadata:
			dirs := slices.Concat([]string{dir}, b.config.LogDirs[:i], b.config.LogDirs[i+1:])
			return fmt.Errorf("the metadata log is in %s, and is looked for in %s: start with log.dirs=%s, or set metadata.log.dir=%s",
				path, at, strings.Join(dirs, ","), path)
		case c.HasMetadata && c.Meta.Cluster == here.Meta.Cluster:
			return fmt.Errorf("%s and %s both have a metadata log, but a node can have only one: move the one that lacks your topics out of its data directory (%s)",
				at, path, datadir.MetadataLog)
		case c.Used && used == "":
			used = path
		}
	}
	if !here.HasMetadata && used != "" {
		return fmt.Errorf("%s has been in use, and the metadata log (%s) is in none of the data directories: list the directory that has it first in "+
			"log.dirs, or restore it from a backup", used, datadir.MetadataLog)
	}
	return nil
}

func (b *Broker) openLogDir(path string, want datadir.Identity) error {
	abs, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(b.dirs, func(d *datadir.Dir) bool { return d.Path() == abs }) {
		return fmt.Errorf("data directory %s is listed twice in log.dirs: remove one entry", abs)
	}
	if abs == b.metadata.Path() {
		b.dirs = append(b.dirs, b.metadata)
		return nil
	}
	d, err := b.openDir(abs, want)
	switch {
	case err == nil:
		b.dirs = append(b.dirs, d)
		return b.checkCopy(d)
	case errors.Is(err, vfs.ErrLocked) || errors.Is(err, datadir.ErrIdentity):
		return err
	default:
		b.log("broker").Error("cannot use log directory, its partitions are offline", "dir", abs, "err", err)
		b.unusable = append(b.unusable, replicas.UnusableDir{Path: abs, Err: err})
	}
	return nil
}

// checkCopy rejects a directory with the same directory.id as another. It is a copy, with the same partitions.
func (b *Broker) checkCopy(d *datadir.Dir) error {
	for _, o := range append([]*datadir.Dir{b.metadata}, b.dirs...) {
		if o != d && o.Meta().Directory == d.Meta().Directory {
			return fmt.Errorf("data directories %s and %s have the same directory.id, so one is a copy of the other: remove the copy from log.dirs",
				o.Path(), d.Path())
		}
	}
	return nil
}

// openDir locks and opens a directory.
func (b *Broker) openDir(path string, want datadir.Identity) (*datadir.Dir, error) {
	d, err := datadir.Open(b.opts.FS, path, want, rand.Reader)
	if err == nil && !d.HasReserve() {
		b.log("broker").Warn(datadir.NoReserve, "dir", path)
	}
	return d, explain(path, err)
}

// explain adds advice to data directory errors that an administrator can fix.
func explain(path string, err error) error {
	switch {
	case errors.Is(err, vfs.ErrLocked):
		err = fmt.Errorf("data directory %s is in use by another broker: stop that one, or give this one its own directory (--data-dir): %w", path, err)
	case errors.Is(err, syscall.EROFS):
		err = fmt.Errorf("data directory %s is on a read-only file system: mount it read-write, or use another directory: %w", path, err)
	case errors.Is(err, fs.ErrPermission):
		err = fmt.Errorf("data directory %s is not writable by the user of this process: change its owner, or use another directory: %w", path, err)
	}
	return err
}

// closeMetadata closes the metadata directory, unless it is also a log directory.
func (b *Broker) closeMetadata() error {
	if b.metadata == nil {
		return nil
	}
	for _, d := range b.dirs {
		if d == b.metadata {
			return nil
		}
	}
	return b.metadata.Close()
}

// applied returns the offset up to which the data directories know the metadata log to be synced.
func (b *Broker) applied() (end model.Offset) {
	for _, d := range b.dirs {
		end = max(end, replicas.AppliedOffset(d))
	}
	return end
}

func (b *Broker) self() model.NodeID { return b.metadata.Meta().Node }
