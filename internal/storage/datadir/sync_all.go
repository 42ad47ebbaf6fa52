package datadir

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// HasSyncFS reports whether SyncAll is a single system call. Otherwise SyncAll opens every file, and a caller
// with few files should sync them individually.
func (d *Dir) HasSyncFS() bool { return !d.noSyncFS.Load() }

// SyncAll makes everything in the directory durable. It is for callers that created or wrote many logs without
// syncing each.
func (d *Dir) SyncAll() error {
	if !d.HasSyncFS() {
		return d.syncEach()
	}
	return d.SyncFS()
}

// SyncFS is SyncAll for callers that have checked HasSyncFS, and that take the result for a sync of open logs. Once a
// syncfs has failed, SyncFS always fails and HasSyncFS is false: the kernel reports the error again only to the
// descriptor of the affected file, so each log must sync its own files.
func (d *Dir) SyncFS() error {
	err := d.syncGuard.Do(d.syncFS)
	if err != nil {
		d.noSyncFS.Store(true)
	}
	if errors.Is(err, errors.ErrUnsupported) { // A sandbox blocks syncfs.
		return d.syncEach()
	}
	return err
}

const (
	// syncFSThreshold is the number of logs from which a syncfs can pay off.
	syncFSThreshold = 8
	// A syncfs also waits for the data of other topics and other programs. A disk writes about bytesPerSync in the time
	// that it takes to sync one log, and negligibleBytes in a tenth of a second at most.
	bytesPerSync    = 256 << 10
	negligibleBytes = 16 << 20
	// parallelSyncs is how many new logs are synced at once, so that they share the commits of the file system.
	parallelSyncs = 16
)

// SyncFor returns SyncFS if that is now cheaper than syncing the files of n logs individually, and nil otherwise.
func (d *Dir) SyncFor(n int) func() error {
	if n < syncFSThreshold || !d.HasSyncFS() {
		return nil
	}
	if unwritten := d.capabilities.Unwritten; unwritten != nil && unwritten.Bytes() > negligibleBytes+int64(n)*bytesPerSync {
		return nil
	}
	return d.SyncFS
}

// SyncNewLogs makes logs durable that were created without a sync. It skips those that do not exist.
func (d *Dir) SyncNewLogs(logs []model.Partition) error {
	if sync := d.SyncFor(len(logs)); sync != nil {
		return sync()
	}
	errs := make([]error, len(logs))
	parallel.For(parallelSyncs, len(logs), func(i int) {
		if err := d.syncLog(d.LogPath(logs[i].String())); !errors.Is(err, fs.ErrNotExist) {
			errs[i] = err
		}
	})
	errs = append(errs, d.SyncEntries())
	for _, err := range errs {
		if err != nil && vfs.Classify(err) != vfs.Transient && !errors.Is(err, fs.ErrPermission) {
			return err
		}
	}
	if errors.Join(errs...) != nil {
		return d.SyncAll() // A syncfs needs no further file descriptor, and no access to the logs.
	}
	return nil
}

// SyncAhead prepares for syncing n logs individually. If n is large, it runs one syncfs first, so that the
// individual syncs have nothing left to write.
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

// syncEach syncs all files of all logs, and skips those that are deleted meanwhile.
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
	return d.SyncEntries()
}

func (d *Dir) syncLog(dir string) error {
	infos, err := d.fs.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, info := range infos {
		if err := d.syncLogFile(filepath.Join(dir, info.Name)); err != nil {
			return err
		}
	}
	return d.fs.SyncDir(dir)
}

// syncLogFile also syncs the metadata snapshots of Kafka, which makes them read-only.
func (d *Dir) syncLogFile(path string) error {
	err := vfs.SyncFile(d.fs, path)
	if !errors.Is(err, fs.ErrPermission) || filepath.Ext(path) != ".checkpoint" {
		return err
	}
	f, err := d.fs.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
