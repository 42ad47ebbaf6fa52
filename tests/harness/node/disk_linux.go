package node

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// MountTmpfs mounts a file system in memory on a directory until the test ends, and returns the directory. The size is
// such as "200m". It needs [OwnMounts]. Mount a disk before adding its node, so that the node ends first.
func MountTmpfs(t *testing.T, dir, size string) string {
	t.Helper()
	requireNamespace(t, ownMounts)
	must(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, "size="+size))
	UnmountAfterTest(t, dir)
	return dir
}

// ReplaceFile mounts a file with other content over one such as /etc/hosts. It needs [OwnMounts].
func ReplaceFile(t *testing.T, path, content string) {
	t.Helper()
	requireNamespace(t, ownMounts)
	file := filepath.Join(t.TempDir(), filepath.Base(path))
	must(t, os.WriteFile(file, []byte(content), 0o644))
	must(t, syscall.Mount(file, path, "", syscall.MS_BIND, ""))
}

// UnmountAfterTest detaches a file system when the test ends, so that its temporary directories can be removed.
func UnmountAfterTest(t *testing.T, dir string) {
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) }) // It fails if the test has left it unmounted.
}

// Disk is a file system on a loop device.
type Disk struct {
	Dir   string // The mount point.
	Image string // The file behind the device.

	t *testing.T
}

// MountDisk creates a file system of a kind such as "ext4" and a size such as "512M", and mounts it on a directory until
// the test ends. It needs [OwnMounts].
func MountDisk(t *testing.T, dir, kind, size string, mkfsFlags ...string) *Disk {
	t.Helper()
	return mountImage(t, t.TempDir(), dir, kind, size, mkfsFlags)
}

// MountMemoryDisk is MountDisk with the image in memory, where other tests cannot delay its writes.
func MountMemoryDisk(t *testing.T, dir, kind, size string, mkfsFlags ...string) *Disk {
	t.Helper()
	return mountImage(t, MountTmpfs(t, t.TempDir(), "50%"), dir, kind, size, mkfsFlags)
}

func mountImage(t *testing.T, imageDir, dir, kind, size string, mkfsFlags []string) *Disk {
	t.Helper()
	requireNamespace(t, ownMounts)
	d := &Disk{Dir: dir, Image: filepath.Join(imageDir, "image"), t: t}
	RunTool(t, "truncate", "--size="+size, d.Image)
	RunTool(t, "mkfs."+kind, append(mkfsFlags, "-q", d.Image)...)
	RunTool(t, "mount", "-o", "loop", d.Image, dir)
	UnmountAfterTest(t, dir)
	return d
}

// Data returns the path of a data directory on the disk.
func (d *Disk) Data() string { return filepath.Join(d.Dir, "data") }

// Remount detaches the disk and attaches it again. Stop or kill its node first.
func (d *Disk) Remount() {
	d.t.Helper()
	RunTool(d.t, "umount", d.Dir)
	RunTool(d.t, "mount", "-o", "loop", d.Image, d.Dir)
}

// Freeze blocks every write. A process that waits for the disk cannot be killed, so a failing test must call Thaw too.
func (d *Disk) Freeze() { RunTool(d.t, "fsfreeze", "--freeze", d.Dir) }

// Thaw undoes Freeze.
func (d *Disk) Thaw() { RunTool(d.t, "fsfreeze", "--unfreeze", d.Dir) }

// Unplug makes all further I/O of an ext4 or XFS file system fail.
func (d *Disk) Unplug() {
	d.t.Helper()
	f, err := os.Open(d.Dir)
	must(d.t, err)
	must(d.t, errors.Join(ShutdownFS(f), f.Close()))
}

// CutPower discards what the file system has not written yet, and mounts it again. Kill its node first.
func (d *Disk) CutPower() {
	d.t.Helper()
	d.Unplug()
	d.Remount()
}

// Snapshot returns a function that makes the disk lose, without a trace, whatever is written from now on.
func (d *Disk) Snapshot() (rollBack func()) {
	d.Freeze()
	defer d.Thaw()
	snapshot := d.Image + ".old"
	RunTool(d.t, "cp", d.Image, snapshot)
	return func() {
		d.Image = snapshot
		d.Remount()
	}
}
