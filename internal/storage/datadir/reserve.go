package datadir

import (
	"cmp"
	"errors"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// reserveBytes is enough for the metadata records of many thousands of deletions, a marks file of 100,000 logs, and
// the leader epoch checkpoints that truncations write. It is negligible on a disk that holds logs.
const reserveBytes = 16 << 20

func (d *Dir) makeReserve() error {
	path := filepath.Join(d.path, ReserveFile)
	if info, err := d.fs.Stat(path); err == nil && info.Size == reserveBytes {
		return nil
	}
	f, err := d.fs.Create(path)
	if err != nil {
		return err
	}
	if err = cmp.Or(f.Allocate(reserveBytes), f.Close()); err != nil {
		d.fs.Remove(path) // Free whatever the failed allocation took.
	}
	if errors.Is(err, errors.ErrUnsupported) {
		d.reserve.none.Store(true)
		return nil
	}
	return err
}

// NoReserveWarning is the warning for the operator if HasReserve is false.
const NoReserveWarning = "this file system cannot reserve space: when it is full, deletions and checkpoints may also fail"

// HasReserve reports whether the file system can preallocate space. NFS before 4.2, for example, cannot.
func (d *Dir) HasReserve() bool { return !d.reserve.none.Load() }

// WithReserve runs an operation that must succeed on a full disk: a metadata or checkpoint write, a truncation or a
// deletion. If f runs out of space, WithReserve frees the reserve and calls f again, so f must be safe to repeat.
// ReserveSpent then reports true, and record appends must stop so that they do not consume the freed space.
func (d *Dir) WithReserve(f func() error) error {
	if err := f(); !vfs.IsNoSpace(err) || !d.freeReserve() {
		return err
	}
	return f()
}

// freeReserve deletes the reserve file. It reports false if there is none.
func (d *Dir) freeReserve() bool {
	d.reserve.Lock()
	defer d.reserve.Unlock()
	d.reserve.spent.Store(true)
	return d.fs.Remove(filepath.Join(d.path, ReserveFile)) == nil
}

// ReserveSpent reports whether the reserve has been spent. Appends are rejected until RestoreReserve finds space again.
func (d *Dir) ReserveSpent() bool { return d.reserve.spent.Load() }

// minFreeBytes is the default maximum batch size in bytes (message.max.bytes).
const minFreeBytes = 1 << 20

// RejectsAppends reports whether the disk is too full for appends: the reserve is spent, a quota is exhausted, or a batch
// of the default maximum size would not fit.
func (d *Dir) RejectsAppends() bool {
	if d.ReserveSpent() || d.space.overQuota.Load() {
		return true
	}
	u, err := d.Usage()
	return err == nil && u.Free < minFreeBytes
}

// LowOnSpace reports whether there is less free space than RestoreReserve requires, or hardly an inode. Deletions
// should then not be delayed.
func (d *Dir) LowOnSpace() bool {
	u, err := d.Usage()
	return err == nil && (u.Free < 2*reserveBytes || isLowOnInodes(u))
}

// minFreeInodes is enough for a few new logs and the temporary files of checkpoints.
const minFreeInodes = 32

func isLowOnInodes(u vfs.Usage) bool { return u.Inodes > 0 && u.FreeInodes < minFreeInodes }

// RestoreReserve recreates a spent reserve if twice its size is free, and reports whether the reserve is in place. Call it
// every few seconds and after every deletion.
func (d *Dir) RestoreReserve() bool {
	d.reserve.Lock()
	defer d.reserve.Unlock()
	if !d.ReserveSpent() {
		return true
	}
	// With less free space, the next appends would fill the disk again at once.
	if u, err := d.Usage(); err != nil || u.Free < 2*reserveBytes {
		return false
	}
	d.reserve.spent.Store(d.makeReserve() != nil)
	return !d.ReserveSpent()
}
