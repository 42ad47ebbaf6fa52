package replicas

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/barnabas-log/barnabas/model"
)

// A log directory fails as a whole, as in Kafka, because after a disk error the state of its other files is
// unknown. Its partitions go offline, those in other directories stay available, and the controller is notified so
// that clients see the partitions as leaderless. The node stops if the directory holds the metadata log or is the
// last one.

// ErrDirFailed says that a data directory has failed.
var ErrDirFailed = errors.New("replicas: data directory failed")

// UnusableDir is a data directory that could not be opened.
type UnusableDir struct {
	Path string
	Err  error
}

// fail takes all partitions of the disk offline.
func (d *disk) fail(err error) {
	why := fmt.Errorf("%w: %s: %w", ErrDirFailed, d.dir.Path(), err)
	if !d.failed.CompareAndSwap(nil, &why) {
		return
	}
	d.owner.opts.Log.Error("log directory failed, its partitions are offline", "dir", d.dir.Path(), "err", err)
	for _, x := range d.all() {
		x.Fail(err)
	}
	// Disown the directory now, because the node may exit without closing it. Otherwise the next startup would trust its
	// logs as after a kill.
	d.dir.Disown()
	d.owner.diskFailed(d)
}

// failure returns why the disk has failed, or nil if it is usable.
func (d *disk) failure() error {
	if why := d.failed.Load(); why != nil {
		return *why
	}
	return nil
}

// diskFailed stops the node if it cannot run without the disk, and otherwise schedules a report to the controller.
func (r *Replicas) diskFailed(d *disk) {
	switch {
	case d.dir.Path() == r.opts.MetadataDir:
		r.fatal(fmt.Errorf("%w; it holds the metadata log, which the node needs to run", d.failure()))
	case len(r.online()) == 0:
		r.fatal(fmt.Errorf("all data directories have failed, the last one: %w", d.failure()))
	default:
		r.wakeDirReporter()
	}
}

func (r *Replicas) fatal(err error) {
	if r.opts.Fatal != nil {
		r.opts.Fatal(err)
	}
}

// online returns the IDs of the usable log directories.
func (r *Replicas) online() (ids []model.UUID) {
	for _, d := range r.disks {
		if d.failure() == nil {
			ids = append(ids, d.id())
		}
	}
	return ids
}

// checkDiskError fails the disk if an error on one file indicates a disk failure. If the error is inconclusive, it
// probes the disk. If no file descriptor is left for the probe, the disk stays online until the next error.
func (d *disk) checkDiskError(err error) {
	if err == nil || isShortage(err) || d.failure() != nil {
		return
	}
	if !isDiskErrno(err) {
		// A file is missing or corrupt. That may affect only this file, or the disk may have been removed.
		if err = d.dir.Check(); err == nil || isShortage(err) {
			return
		}
	}
	d.fail(err)
}

// isDiskErrno reports whether err is an errno that indicates a disk failure.
func isDiskErrno(err error) bool {
	var e syscall.Errno
	if !errors.As(err, &e) {
		return false
	}
	switch e {
	case syscall.EIO, syscall.EROFS, syscall.ENXIO, syscall.ENODEV, syscall.ESTALE, syscall.ENOTCONN, syscall.EBADMSG:
		return true
	}
	return false
}

func (r *Replicas) failedDisks() (failed []*disk) {
	for _, d := range r.disks {
		if d.failure() != nil {
			failed = append(failed, d)
		}
	}
	return failed
}
