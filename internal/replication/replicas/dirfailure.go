package replicas

import (
	"errors"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// A log directory fails as a whole, as in Kafka, because after a failed write the state of its other files is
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
func (d *logDir) fail(err error) {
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
func (d *logDir) failure() error {
	if why := d.failed.Load(); why != nil {
		return *why
	}
	return nil
}

// diskFailed stops the node if it cannot run without the disk, and otherwise schedules a report to the controller.
func (r *Replicas) diskFailed(d *logDir) {
	switch {
	case d.dir.Path() == r.opts.MetadataDir:
		r.opts.Fatal(fmt.Errorf("%w; it holds the metadata log, which the node needs to run", d.failure()))
	case len(r.failedDisks()) == len(r.disks):
		r.opts.Fatal(fmt.Errorf("all data directories have failed, the last one: %w", d.failure()))
	default:
		r.wakeDirReporter()
	}
}

// checkDiskError fails the disk if an error on one file shows that the disk has failed. If the error may concern only that
// file, as when it is missing, corrupt or unreadable, it probes the directory.
func (d *logDir) checkDiskError(err error) {
	switch {
	case err == nil || datadir.IsShortage(err) || d.failure() != nil:
	case vfs.Classify(err) == vfs.FailedDisk:
		d.fail(err)
	default:
		d.probe()
	}
}

// probe fails the disk if the directory was removed, replaced or has become unreadable. If no file descriptor is left for
// the probe, the disk stays online until the next error.
func (d *logDir) probe() {
	if err := d.dir.Check(); err != nil && !datadir.IsShortage(err) {
		d.fail(err)
	}
}

func (r *Replicas) failedDisks() []*logDir {
	return slices.DeleteFunc(slices.Clone(r.disks), func(d *logDir) bool { return d.failure() == nil })
}
